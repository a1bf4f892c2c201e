package agent

import (
	"cmp"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/position"
)

// droppedWritesNote is the note of a replica that has dropped writes.
const droppedWritesNote = "it has dropped writes of its master, and its log has the reason; " +
	"upgrade it or raise its 'databases', and start it without its files"

// earlyErrorsWarning is the warning of a replica that had errors before an agent counted them.
const earlyErrorsWarning = "it may have dropped writes before its agent began to check; " +
	"start it without its files, or run CONFIG RESETSTAT if it has had a full copy since"

// droppedWriteDetector finds out whether Redis has dropped writes of a master. A replica skips a
// command that it can't execute, but advances its offset. Only a full copy repairs that: after a
// restart with an RDB file, it continues with the same data. Only the loop uses it.
type droppedWriteDetector struct {
	records recordFiles
	record  droppedWriteRecord
	// unrecorded is the error that keeps record out of the file.
	unrecorded error
}

// droppedWriteRecord is the contents of droppedWritesFile.
type droppedWriteRecord struct {
	// Errors is the number of commands that the process RunID has failed to execute.
	RunID  string `json:"run_id,omitempty"`
	Errors int64  `json:"errors,omitempty"`
	// ErrorsPredateAgent reports that the errors are older than the first record. They prove
	// nothing, because the counter survives a full copy.
	ErrorsPredateAgent bool `json:"inherited,omitempty"`
	// DroppedWrites reports that the data lacks writes. Only then are the fields below set.
	DroppedWrites bool `json:"unsound,omitempty"`
	// Start is the first offset in the backlog, and Size the limit of its length, when the
	// process was found to have dropped writes.
	Start int64 `json:"start,omitempty"`
	Size  int64 `json:"size,omitempty"`
	// Copying reports that the process has begun a full copy, or has no history to continue.
	Copying bool `json:"copying,omitempty"`
}

func openDroppedWriteDetector(r recordFiles) *droppedWriteDetector {
	return &droppedWriteDetector{records: r, record: position.Load[droppedWriteRecord](r, droppedWritesFile)}
}

// update is called with each INFO. leads reports that the process is the group's master, whose
// data is right by definition.
func (d *droppedWriteDetector) update(in info, leads bool) {
	d.record = d.record.next(in, leads)
	d.unrecorded = d.records.Store(droppedWritesFile, d.record)
}

// next returns the record that follows r.
func (r droppedWriteRecord) next(in info, leads bool) droppedWriteRecord {
	rs := in.redisState()
	if rs.Loading && rs.Link != "sync" {
		return r // its position is not known yet
	}
	clean := droppedWriteRecord{RunID: rs.RunID, Errors: in.replicationErrors()}
	restarted := rs.RunID != r.RunID
	// On a master, the counter also includes its error replies to replicas.
	failed := !rs.Master && clean.Errors > 0
	dropped := failed && (restarted || clean.Errors != r.Errors)
	switch {
	case leads:
		return clean
	case r.RunID == "", r.ErrorsPredateAgent && !dropped:
		clean.ErrorsPredateAgent = failed
		return clean
	case dropped, r.DroppedWrites && restarted:
		r = droppedWriteRecord{RunID: rs.RunID, DroppedWrites: true, Start: in.backlogStart(), Size: in.int("repl_backlog_size")}
	case !r.DroppedWrites, r.copied(in):
		return clean
	}
	r.Errors = clean.Errors
	blank := !rs.HasBacklog && rs.Offset <= 1
	r.Copying = rs.Link == "sync" || blank || r.Copying && rs.Link == "down"
	return r
}

// copied reports whether the process has loaded a full copy since r. That begins a new backlog.
// The start of a backlog also moves when it is full.
func (r droppedWriteRecord) copied(in info) bool {
	full := in.int("repl_backlog_histlen") >= min(r.Size, in.int("repl_backlog_size"))
	return in.redisState().Link == "up" && in.backlogStart() != r.Start && (r.Copying || !full)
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
func (d *droppedWriteDetector) warning() string {
	if d.record.ErrorsPredateAgent {
		return earlyErrorsWarning
	}
	return ""
}

// publish adds the result to the state of a node.
func (d *droppedWriteDetector) publish(stat *failover.Stat) {
	stat.CountsErrors = true
	switch {
	case !d.record.DroppedWrites:
		stat.Errors = d.record.Errors
	case stat.Role != failover.RoleMaster:
		stat.DroppedWrites = droppedWritesNote
		stat.Note = cmp.Or(stat.Note, droppedWritesNote)
	}
}
