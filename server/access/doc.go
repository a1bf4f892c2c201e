// Package access (internal to doozer) implements the access rules. It does not depend on
// connections or requests.
//
// Each identity, that is, each named client, has a rule: a text file below /ctl/access. A Table has
// the rules of one state of the tree, and gives each Caller a Permit. The Check methods of a Permit
// return nil if the caller has a right. Only this package can create a Permit that grants rights,
// and the functions that read the tree or build commands require one. All types are immutable and
// safe for concurrent use.
//
// # Rules
//
// Each line of a rule file begins with a keyword:
//
//	key    sha256:mPbXn4...      the public key of a client's certificate
//	token  sha256:Zk3...         the hash of a secret that is sent with each call
//	cert   spiffe://corp/web     a name in a certificate from the company's own issuer
//	read   /app/**               get, list, log and watch the matching files
//	write  /app/web/**           change them, and read them
//	except /app/secret/**        files that read and write lines do not include
//	lock   deploy/**             hold locks with matching names
//	session                      have sessions without locks
//	limit  500/s                 maximum request rate on each node
//	admin                        all rights, including changes of the rules
//
// A credential can expire: "until 2027-03-31T00:00:00Z" follows it. Empty lines and
// lines that begin with # are ignored. The order of the lines does not matter.
//
// An except line that matches a directory also excepts all files below it. A read or
// write line with the name of a directory does not, so CheckCommand rejects it if it is new.
// Only in an except line does /**/ also match a single slash, as in git.
//
// An invalid file grants no rights. If two files have the same key, callers with
// that key have no rights.
//
// A node rejects a rule with an unknown keyword as a whole. So a rule for a newer version
// never gives a client too many rights.
//
// # All or nothing
//
// A caller may read a glob if a single line covers all its possible matches. Globs
// that are covered only partially, or only by several lines together, are rejected.
// A response with only the permitted files would look complete.
//
// Exceptions are different, because they are written to be ignored: responses omit
// the excepted files. Permit.Hides finds them. Responses that can't omit files, such
// as the hash of a directory, require Permit.CheckWholeGlob.
//
// # Locks
//
// Clients write the sessions and queue entries of locks, and delete those of dead
// clients. With a lock line, only the identity that wrote a file may change it.
// Others may delete it once the session has expired. While the history or another file
// still names that session, they can't create it again; see sessions.go. They can't name an entry
// after another's session either. Only nodes write the sessions of the HTTP API.
package access
