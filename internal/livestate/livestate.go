// Package livestate defines which files of a store are live state: files by which
// running programs coordinate, such as the entries of a lock's queue. An old copy of
// these files is wrong, however good it was. It lets two clients hold one lock,
// repeats jobs that are done, and lists services that do not exist.
//
// Commands that copy files through time or between clusters therefore omit live
// state, unless the user requests it.
package livestate

import (
	"encoding/hex"
	"strings"

	"github.com/doozer-store/doozer/internal/etcdfile"
)

// Kind is a kind of live state. String describes its files in the plural.
type Kind int

// The kinds, and the packages that own their files.
const (
	None          Kind = iota // not live state
	Sessions                  // client/session
	Locks                     // client/session/line
	Services                  // client/registry
	Barriers                  // client/barrier
	FlagGroups                // client/flags
	Jobs                      // client/queue
	Runs                      // client/once
	Sequences                 // client/sequence
	RedisFailover             // client/failover
	EtcdLeases                // server/internal/etcd
	LeasedKeys                // the same; see [IsLeasedKey]
)

var names = [...]string{"files", "sessions", "locks", "services", "barriers", "flag groups", "jobs", "runs of 'once'", "sequences", "Redis failover", "etcd leases", "etcd keys with a lease"}

func (k Kind) String() string { return names[k] }

// dirs has the directory of each kind. has reports whether a file is live state,
// given its path below the directory. If has is nil, all files are.
var dirs = [...]struct {
	dir  string
	kind Kind
	has  func(path string) bool
}{
	{"/session/", Sessions, nil},
	{"/lock/", Locks, nil},
	{"/service/", Services, isOwned},
	{"/barrier/", Barriers, isOwned},
	{"/flag-seen/", FlagGroups, nil},
	{"/queue/", Jobs, nil},
	{"/once/", Runs, nil},
	{"/sequence/", Sequences, nil},
	{"/redis/", RedisFailover, func(path string) bool { return !strings.HasSuffix(path, "/conf") }},
	{etcdfile.StateDir, EtcdLeases, nil},
}

// isOwned reports whether a file is deleted with its session.
func isOwned(path string) bool { return SessionOf(path) != "" }

// SessionOf returns the id of the session in the name of a file that is deleted with
// its session: <session>-<n>. It returns "" for any other file, such as a service
// that was registered by hand.
func SessionOf(path string) string {
	id, _, ok := strings.Cut(path[strings.LastIndexByte(path, '/')+1:], "-")
	if b, err := hex.DecodeString(id); !ok || err != nil || len(b) != 16 {
		return ""
	}
	return id
}

// KindOf returns the kind of the file at path, or None.
func KindOf(path string) Kind {
	for _, d := range dirs {
		if rest, ok := strings.CutPrefix(path, d.dir); ok {
			if d.has == nil || d.has(rest) {
				return d.kind
			}
			return None
		}
	}
	return None
}

// IsLeasedKey reports whether a version of a file is a key of the etcd port that has a
// lease. Only its message shows that, so KindOf can't. A copy would never expire.
func IsLeasedKey(path, message string, rev int64) bool {
	key := etcdfile.Key(path)
	return key != nil && etcdfile.MetaOf(key, message, rev).Lease != 0
}

// Requested reports whether a user who names glob means live state of kind k: glob
// names only files in the directory of k. The directory of Redis failover also has
// settings, so there glob must be the path of a file.
func Requested(glob string, k Kind) bool {
	if k == RedisFailover {
		return KindOf(glob) == k && !strings.ContainsAny(glob, "*?")
	}
	for _, d := range dirs {
		if d.kind == k {
			return strings.HasPrefix(glob, d.dir)
		}
	}
	return false
}
