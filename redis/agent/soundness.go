package agent

import (
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/position"
)

// unsoundNote is the note of a replica that has dropped writes.
const unsoundNote = "it has dropped writes of its master, and its log has the reason; " +
	"upgrade it or raise its 'databases', and start it without its files"

// inheritedWarning is the warning of a replica that had errors before an agent counted them.
const inheritedWarning = "it may have dropped writes before its agent began to check; " +
	"start it without its files, or run CONFIG RESETSTAT if it has had a full copy since"

// soundness finds out whether Redis has dropped writes of a master. A replica skips a command
// that it can't execute, but advances its offset. Only a full copy repairs that: after a restart
// with an RDB file, it continues with the same data. Only the loop uses it.
type soundness struct {
	records records
	now     soundnessRecord
	// unrecorded is the error that keeps now out of the file.
	unrecorded error
}

type soundnessRecord struct {
	// Errors is the number of commands that the process RunID has failed to execute.
	RunID  string `json:"run_id,omitempty"`
	Errors int64  `json:"errors,omitempty"`
	// Inherited reports that the errors are older than the first record. They prove nothing,
	// because the counter survives a full copy.
	Inherited bool `json:"inherited,omitempty"`
	// Unsound reports that the data lacks writes. Only then are the other fields set.
	Unsound bool `json:"unsound,omitempty"`
	// Start is the first offset in the backlog, and Size the limit of its length, when the
	// process was found to be unsound.
	Start int64 `json:"start,omitempty"`
	Size  int64 `json:"size,omitempty"`
	// Copying reports that the process has begun a full copy, or has no history to continue.
	Copying bool `json:"copying,omitempty"`
}

func openSoundness(r records) *soundness {
	return &soundness{records: r, now: position.Load[soundnessRecord](r, soundnessFile)}
}

// update is called with each INFO. leads reports that the process is the group's master, whose
// data is right by definition.
func (s *soundness) update(in info, leads bool) {
	s.now = s.now.next(in, leads)
	s.unrecorded = s.records.Store(soundnessFile, s.now)
}

// next returns the record that follows r.
func (r soundnessRecord) next(in info, leads bool) soundnessRecord {
	o := in.own()
	if o.Loading && o.Link != "sync" {
		return r // its position is not known yet
	}
	sound := soundnessRecord{RunID: o.RunID, Errors: in.replicationErrors()}
	restarted := o.RunID != r.RunID
	// On a master, the counter also includes its error replies to replicas.
	failed := !o.Master && sound.Errors > 0
	dropped := failed && (restarted || sound.Errors != r.Errors)
	switch {
	case leads:
		return sound
	case r.RunID == "", r.Inherited && !dropped:
		sound.Inherited = failed
		return sound
	case dropped, r.Unsound && restarted:
		r = soundnessRecord{RunID: o.RunID, Unsound: true, Start: in.backlogStart(), Size: in.int("repl_backlog_size")}
	case !r.Unsound, r.copied(in):
		return sound
	}
	r.Errors = sound.Errors
	blank := !o.Backlog && o.Offset <= 1
	r.Copying = o.Link == "sync" || blank || r.Copying && o.Link == "down"
	return r
}

// copied reports whether the process has loaded a full copy since r. That begins a new backlog.
// The start of a backlog also moves when it is full.
func (r soundnessRecord) copied(in info) bool {
	full := in.int("repl_backlog_histlen") >= min(r.Size, in.int("repl_backlog_size"))
	return in.own().Link == "up" && in.backlogStart() != r.Start && (r.Copying || !full)
}

// backlogStart returns the offset at which the backlog begins, or would begin.
func (in info) backlogStart() int64 {
	if in["repl_backlog_active"] != "1" {
		return in.int("master_repl_offset") + 1
	}
	return in.int("repl_backlog_first_byte_offset")
}

func (in info) replicationErrors() int64 { return in.int("unexpected_error_replies") }

// warning returns the warning for the state of a node, or "".
func (s *soundness) warning() string {
	if s.now.Inherited {
		return inheritedWarning
	}
	return ""
}

// publish adds the result to the state of a node.
func (s *soundness) publish(stat *failover.Stat) {
	stat.CountsErrors = true
	switch {
	case !s.now.Unsound:
		stat.Errors = s.now.Errors
	case stat.Role != failover.RoleMaster:
		stat.Unsound = unsoundNote
		if stat.Note == "" {
			stat.Note = unsoundNote
		}
	}
}
