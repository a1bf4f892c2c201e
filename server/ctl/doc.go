// Package ctl (internal to doozer) defines the files below /ctl that describe the nodes of a
// cluster. It reads them from a state, and returns the commands that change them. It does no
// I/O.
//
//	/ctl/node/ID/         name, addr, peer-addr, web, etcd, version, incarnation,
//	                      memory, role, speaks and wish of a node; see Node
//	/ctl/cal/SLOT         the id of a voter
//	/ctl/cluster/size     the desired number of voters
//	/ctl/cluster/last-id  the highest id ever assigned
//	/ctl/cluster/level    the level of the cluster's data formats
//	/ctl/cluster/usage    the used part of each size limit
//
// Operators change the members by wishes. A wish is a file that names the
// role that a node should have; see WishBuilder. The leader fulfils the wishes step by
// step, and writes the resulting roles with RoleChanges.
//
// NormalizeSetting converts the settings that operators write to their stored form.
package ctl
