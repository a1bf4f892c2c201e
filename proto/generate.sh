#!/usr/bin/env bash
# Generates the Go code of the protocols with the plugins pinned in .ci/tools/go.mod.
# protoc itself is Debian's protobuf-compiler; the generated headers leave its
# version out, so that any protoc 3.21 or later gives the same bytes.
set -euo pipefail
cd "$(dirname "$0")/.."
command -v protoc >/dev/null || {
	echo "proto: protoc is missing: apt-get install protobuf-compiler" >&2
	exit 2
}
bin=$(mktemp -d)
trap 'rm -rf "$bin"' EXIT
go build -C .ci/tools -o "$bin" google.golang.org/protobuf/cmd/protoc-gen-go google.golang.org/grpc/cmd/protoc-gen-go-grpc
out=${1:-.}
module=github.com/doozer-store/doozer
PATH="$bin:$PATH" protoc -I proto -I doozer/etcdapi=internal/etcdapi \
	--go_out="$out" --go_opt=module=$module \
	--go-grpc_out="$out" --go-grpc_opt=module=$module \
	doozer/v1/doozer.proto doozer/v1/operator.proto doozer/peer/v1/peer.proto \
	doozer/etcdapi/mvccpb/kv.proto doozer/etcdapi/etcdserverpb/rpc.proto \
	doozer/etcdapi/v3lockpb/v3lock.proto doozer/etcdapi/v3electionpb/v3election.proto
# On the wire, etcd's services keep their own names. See internal/etcdapi/doc.go.
sed -i -E 's/doozer\.([a-z0-9]+pb\.)/\1/' "$out"/internal/etcdapi/*/*_grpc.pb.go
find "$out/proto" "$out/internal/etcdapi" -name '*.pb.go' -exec sed -i -E '/^\/\/ [-\t ]*protoc +(\(unknown\)|v[0-9.]+)$/d' {} +
