"""Runs examples/grpc/client.py. The arguments are the nodes' addresses.

PYTHONPATH has the directories of the generated modules and of the client.
"""
import sys
import types

from doozer.v1.doozer_pb2 import Code, If
from google.protobuf import any_pb2, descriptor_pb2, descriptor_pool, message_factory


def status_class():
    """Makes google.rpc.Status, whose own package few machines have."""
    file = descriptor_pb2.FileDescriptorProto(
        name="status.proto", package="google.rpc", syntax="proto3"
    )
    file.dependency.append(any_pb2.DESCRIPTOR.name)
    message = file.message_type.add(name="Status")
    message.field.add(name="code", number=1, type=5, label=1)
    message.field.add(name="message", number=2, type=9, label=1)
    message.field.add(
        name="details", number=3, type=11, label=3, type_name=".google.protobuf.Any"
    )
    pool = descriptor_pool.Default()
    pool.AddSerializedFile(file.SerializeToString())
    made = pool.FindMessageTypeByName("google.rpc.Status")
    if hasattr(message_factory, "GetMessageClass"):
        return message_factory.GetMessageClass(made)
    return message_factory.MessageFactory(pool).GetPrototype(made)


Status = status_class()


class rpc_status:
    """What the client uses of the module of this name in package grpcio-status."""

    @staticmethod
    def from_call(err):
        for key, value in err.trailing_metadata() or ():
            if key == "grpc-status-details-bin":
                return Status.FromString(value)


# The client imports this module, so it must be imported afterwards.
sys.modules["grpc_status"] = types.SimpleNamespace(rpc_status=rpc_status)
from client import Doozer, NothingDone, OutcomeUnknown, Refused  # noqa: E402

doozer = Doozer(sys.argv[1:])
missing = {"if": If(kind=If.MISSING)}


def tell(what, do):
    """Prints one line: what, and what came of it."""
    try:
        print(what, do(), flush=True)
    except Refused as e:
        print(what, Code.Name(e.args[0].code), e.args[0].rev, flush=True)
    except (NothingDone, OutcomeUnknown) as e:
        print(what, type(e).__name__, flush=True)


tell("first", lambda: doozer.set("/first", b"x", timeout=60))
input()  # until the node loses answers
tell("lost", lambda: doozer.set("/lost", b"x", timeout=60))
tell("set", lambda: doozer.set("/big", b"x" * 500_000, message="why"))
tell("again", lambda: doozer.set("/big", b"y", **missing))
tell("directory", lambda: doozer.set("/", b"y"))
tell("last", lambda: doozer.set("/last", b"z", **missing))
doozer = Doozer(sys.argv[1:2])
tell("silent", lambda: doozer.set("/never", b"x", timeout=0.5))
