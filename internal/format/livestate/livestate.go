// Package livestate defines which files of a store are live state: files by which
// running programs coordinate, such as the entries of a lock's queue. An old copy of
// these files is wrong, however good it was. It lets two clients hold one lock,
// repeats jobs that are done, and lists services that do not exist.
//
// Commands that copy files through time or between clusters therefore omit live
// state, unless the user requests it.
//
// Users may have files in the same directories, such as /session/timeout or /redis/host.
// So a file is live state only if its path and its value have a [Shape]. Code that
// deletes, omits or rewrites files without being asked to must decide with [KindOf].
package livestate

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
)

// Kind is a kind of live state. String describes its files in the plural.
type Kind int

// The kinds, and the packages that own their files.
const (
	None          Kind = iota // not live state
	Sessions                  // client/session
	Locks                     // client/session/lockqueue
	Services                  // client/registry
	Barriers                  // client/barrier
	FlagGroups                // client/flags
	Jobs                      // client/queue
	Runs                      // client/once
	Sequences                 // client/sequence
	RedisFailover             // client/failover
	EtcdLeases                // server/etcd
	LeasedKeys                // the same; see [IsLeasedKey]
)

var names = [...]string{
	"files", "sessions", "locks", "services", "barriers", "flag groups", "jobs", "runs of 'once'",
	"sequences", "Redis failover", "etcd leases", "etcd keys with a lease",
}

func (k Kind) String() string { return names[k] }

// sessionIDLen is the number of hex digits in the id of a session.
const sessionIDLen = 32

// SessionGlob returns the narrowest glob that matches the files of all sessions.
func SessionGlob() string { return dirs[Sessions] + strings.Repeat("?", sessionIDLen) }

// OwnedDirs has the directories whose files would come back to life with their session.
// Callers must not change it.
var OwnedDirs = []string{dirs[Locks], dirs[Services], dirs[Barriers]}

// HoldsLocks reports whether deleting the files below dir, which is not the root, may end the locks
// of running programs.
func HoldsLocks(dir string) bool {
	return slices.ContainsFunc([]Kind{Sessions, Locks, EtcdLeases}, func(k Kind) bool {
		return strings.HasPrefix(dir+"/", dirs[k])
	})
}

// SessionOf returns the id of the session in the name of a file that is deleted with
// its session: <session>-<n>. It returns "" for any other file, such as a service
// that was registered by hand.
func SessionOf(path string) string {
	id, _, ok := strings.Cut(path[strings.LastIndexByte(path, '/')+1:], "-")
	if !ok || !isSessionID(id) {
		return ""
	}
	return id
}

// IsSession reports whether KindAt(path) is Sessions. It is fast enough for every heartbeat.
func IsSession(path string) bool {
	id, ok := strings.CutPrefix(path, dirs[Sessions])
	return ok && isSessionID(id)
}

func isSessionID(id string) bool {
	_, err := hex.DecodeString(id)
	return err == nil && len(id) == sessionIDLen
}

// OwnerOf is like SessionOf, but also returns "" if the value shows that the file is a user's.
func OwnerOf(path string, value []byte) string {
	if KindOf(path, value) == None {
		return ""
	}
	return SessionOf(path)
}

// KindOf returns the kind of a file, or None.
func KindOf(path string, value []byte) Kind {
	s := shapeAt(path)
	if s.Value != nil && !s.Value.Match(value) {
		return None
	}
	return s.Kind
}

// KindAt returns the kind that a file at path has if its value fits too, or None.
func KindAt(path string) Kind { return shapeAt(path).Kind }

// shapeAt returns the shape whose path matches, or the zero Shape.
func shapeAt(path string) Shape {
	for _, s := range Shapes() {
		if strings.HasPrefix(path, dirs[s.Kind]) && s.Path.MatchString(path) {
			return s
		}
	}
	return Shape{}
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
		return KindAt(glob) == k && !strings.ContainsAny(glob, "*?")
	}
	return dirs[k] != "" && strings.HasPrefix(glob, dirs[k])
}
