"""A gRPC client that applies each write at most once, even if nodes fail.

It shows the rules of docs/protocol.md, and is enough for a program that writes rarely.
Python programs should use the package in clients/python instead.

    doozer = Doozer(["h1:8046", "h2:8046", "h3:8046"], key="/etc/web.key")
    rev = doozer.set("/app/limit", b"10", message="more load")

It needs the packages grpcio and grpcio-status, and the modules that protoc generates
(Debian: python3-grpcio, protobuf-compiler-grpc):

    protoc -I proto --python_out=. --grpc_out=. \\
        --plugin=protoc-gen-grpc=$(which grpc_python_plugin) doozer/v1/doozer.proto
"""

from __future__ import annotations

import threading
import time
from typing import Any

import grpc
from doozer.v1 import doozer_pb2 as pb
from doozer.v1 import doozer_pb2_grpc
from grpc_status import rpc_status

ATTEMPT = 2  # seconds until the next node gets a chance
TEMPORARY = (pb.OVERLOADED, pb.NO_QUORUM, pb.STOPPING, pb.QUARANTINED)
REMEMBERED = (pb.REV_MISMATCH, pb.NOENT, pb.ISDIR, pb.NOTDIR)  # a retry repeats these


class Refused(Exception):
    """Nothing was done. The argument is the doozer.v1.Error."""


class NothingDone(Exception):
    """No node could apply the write in time."""


class OutcomeUnknown(Exception):
    """The write may have been applied, or may still be."""


def error_of(err: grpc.RpcError) -> pb.Error | None:
    """Return the doozer.v1.Error in a gRPC error, or None."""
    status = rpc_status.from_call(err)
    for detail in status.details if status else []:
        e = pb.Error()
        if detail.Unpack(e):
            return e
    return None


class Doozer:
    def __init__(self, addrs: list[str], key: str | None = None) -> None:
        """Connect to the nodes at addrs. key is the path of a key file."""
        options: list[tuple[str, object]] = [("grpc.max_reconnect_backoff_ms", 1000)]
        if key:  # all nodes have a certificate for the name "doozer"
            with open(key, "rb") as file:
                pem = file.read()
            creds = grpc.ssl_channel_credentials(pem, pem, pem)
            options.append(("grpc.ssl_target_name_override", "doozer"))
            channels = [grpc.secure_channel(a, creds, options) for a in addrs]
        else:
            channels = [grpc.insecure_channel(a, options) for a in addrs]
        self.stubs = [doozer_pb2_grpc.DoozerStub(c) for c in channels]
        self.at, self.client, self.seq = 0, 0, 0
        self.lock = threading.Lock()  # one write at a time, so ack is always seq

    def set(self, path: str, value: bytes, timeout: float = 10, **fields: Any) -> int:
        """Write a file and return the rev. fields are other fields of SetRequest."""
        with self.lock:
            try:
                return self._set(path, value, time.monotonic() + timeout, fields)
            finally:
                self.seq += 1

    def _set(
        self, path: str, value: bytes, deadline: float, fields: dict[str, Any]
    ) -> int:
        maybe = False  # an attempt may have been applied
        while (left := deadline - time.monotonic()) > 0:
            stub = self.stubs[self.at % len(self.stubs)]
            limit, sent = min(left, ATTEMPT), False
            try:
                if not self.client:
                    response = stub.Register(pb.RegisterRequest(), timeout=limit)
                    self.client, self.seq = response.client, 1
                id = pb.WriteId(client=self.client, seq=self.seq, ack=self.seq)
                request = pb.SetRequest(path=path, value=value, id=id, **fields)
                sent = True
                return int(stub.Set(request, timeout=limit).rev)
            except grpc.RpcError as err:
                e = error_of(err)
                if e is None or e.code in (pb.UNKNOWN_OUTCOME, pb.INTERNAL):
                    maybe = maybe or sent  # a retry with the same id gets the result
                elif e.code == pb.CLIENT_EXPIRED and not maybe:
                    self.client = 0  # register again
                elif e.code not in TEMPORARY:
                    if maybe and e.code not in REMEMBERED:
                        raise OutcomeUnknown(path) from err
                    raise Refused(e) from err
                self.at += 1  # try another node
                time.sleep(0.05)
        raise OutcomeUnknown(path) if maybe else NothingDone(path)
