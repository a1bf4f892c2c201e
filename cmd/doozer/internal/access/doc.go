// Package access has the verbs that manage the rights of clients. All are
// subcommands of access. Rules are files below /ctl/access. These verbs and the
// nodes parse them with package server/access. A node rejects malformed rules.
package access
