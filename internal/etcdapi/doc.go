// Package etcdapi contains, in its subpackages, the part of etcd's API that the etcd port
// serves. It is adapted from etcd's modules api and server, by the etcd authors, under the
// license in this directory.
//
// doozer must not require these modules. Go would raise their version in every program that
// imports doozer's client, and etcd's clients compile only with their own version.
//
// The Go names and the encodings are etcd's; test/etcd compares them. The .proto files differ
// in three ways:
//
//   - They have no comments and no annotations.
//   - The methods that doozer refuses share one empty message.
//   - The names of their files and packages begin with "doozer". A test may link both
//     doozertest and etcd's client, and protobuf panics if a name is registered twice.
//     proto/generate.sh removes this prefix from the names of the gRPC services.
package etcdapi
