package store

import "strconv"

// Code is the kind of an Error. Codes are saved in the records of clients, so a number must never
// change its meaning.
type Code uint8

const (
	OK            Code = iota
	RevMismatch        // a condition failed; Rev is the current rev of the file, 0 if there is no file
	NoEnt              // no such file or directory
	IsDir              // the path is a directory
	NotDir             // the path is a file, or lies below one
	BadPath            // the path is not well formed
	BadGlob            // the glob is not well formed, or could match no path
	BadRequest         // the request contradicts itself or lacks a part
	TooLate            // the rev is older than the history; Rev is the oldest readable rev
	TooLarge           // a value or command exceeds its limit
	ClientExpired      // the client is unknown, or the result of its write was deleted
	ReadOnly           // the path is reserved for doozer
	RulesChanged       // the access rules have changed since the command was checked; check it again
	Denied             // the author or reader lacks permission; returned by servers, never by Apply
	numCodes
)

// String returns the name of the code in the wire protocol.
func (c Code) String() string {
	if c < numCodes {
		return [numCodes]string{
			"OK", "REV_MISMATCH", "NOENT", "ISDIR", "NOTDIR", "BAD_PATH", "BAD_GLOB",
			"BAD_REQUEST", "TOO_LATE", "TOO_LARGE", "CLIENT_EXPIRED", "READ_ONLY", "RULES_CHANGED", "DENIED",
		}[c]
	}
	return "CODE_" + strconv.Itoa(int(c))
}

// sentence describes the code in words.
func (c Code) sentence() string {
	switch c {
	case RevMismatch:
		return "the file has another rev"
	case NoEnt:
		return "no such file or directory"
	case IsDir:
		return "is a directory"
	case NotDir:
		return "not a directory"
	case BadPath:
		return "bad path"
	case BadGlob:
		return "bad glob"
	case BadRequest:
		return "bad request"
	case TooLate:
		return "the rev is no longer in the history"
	case TooLarge:
		return "too large"
	case ClientExpired:
		return "the client has expired, or the result of its write was deleted"
	case ReadOnly:
		return "belongs to doozer itself"
	case RulesChanged:
		return "the access rules have changed since the write was checked"
	case Denied:
		return "denied"
	}
	return c.String()
}

// sentinel is an error that matches all Errors with the same code.
type sentinel Code

func (s sentinel) Error() string { return Code(s).sentence() }

// errors.Is(err, ErrNoEnt) reports whether err is an *Error with Code NoEnt, and so
// on.
const (
	ErrRevMismatch   = sentinel(RevMismatch)
	ErrNoEnt         = sentinel(NoEnt)
	ErrIsDir         = sentinel(IsDir)
	ErrNotDir        = sentinel(NotDir)
	ErrBadPath       = sentinel(BadPath)
	ErrBadGlob       = sentinel(BadGlob)
	ErrBadRequest    = sentinel(BadRequest)
	ErrTooLate       = sentinel(TooLate)
	ErrTooLarge      = sentinel(TooLarge)
	ErrClientExpired = sentinel(ClientExpired)
	ErrReadOnly      = sentinel(ReadOnly)
	ErrDenied        = sentinel(Denied)
)

// Error describes why a command or read was rejected.
type Error struct {
	Code Code
	// Path is the affected path, if any. For BadGlob, it is the pattern.
	Path string
	// Rev depends on the code. For RevMismatch, it is the current rev of the file,
	// or 0 if there is no file. For TooLate, it is the oldest readable rev.
	Rev int64
	// Time is the time of Rev for TooLate, as in Reach.
	Time int64
	// Index is the index of the failed condition or, if Op is true, of the failed
	// operation.
	Index int
	Op    bool
	// Present is the current file for a failed condition, or nil if there is no
	// file. For a repeated write, it is the file at the first attempt, or nil if
	// that version has left the history. For TooLate, it is an earlier version of
	// the file that can still be read at its own rev, or nil.
	Present *Event
	// Msg has details, if there are any.
	Msg string
}

// Error returns a description that starts with the path.
func (e *Error) Error() string {
	s := e.Code.sentence()
	switch e.Code {
	case RevMismatch, TooLate:
		s += " (" + strconv.FormatInt(e.Rev, 10) + ")"
	}
	if e.Msg == dirChanged {
		s = dirChanged
	} else if e.Msg != "" {
		s += ": " + e.Msg
	}
	if e.Path == "" {
		return s
	}
	return strconv.Quote(e.Path) + ": " + s
}

// Is makes errors.Is match the sentinel with e's code.
func (e *Error) Is(target error) bool {
	t, ok := target.(sentinel)
	return ok && Code(t) == e.Code
}

func badRequest(msg string) *Error { return &Error{Code: BadRequest, Msg: msg} }
