package position

import (
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/stream"
)

// maxGain is the most that is read of a file that has grown since its final record, in bytes.
// That is about 300,000 expirations. Beyond it, the record doesn't count as final.
const maxGain = 16 << 20

// verdict is the result of comparing the file that a process has loaded with the record.
type verdict int

const (
	fileUnknown verdict = iota // the record says nothing about it
	fileShort                  // it is smaller or older than recorded
	fileUnsized                // the record has no size
	fileIntact                 // it is at least as large as recorded
	fileFinal                  // it also has no write beyond the record
)

// gain describes the growth of a file since its final record.
type gain struct {
	runID       string // the process that has loaded the file
	size        int64  // the size that it has loaded
	onlyExpired bool   // the file has gained nothing but expirations, if any
	expired     int64  // their number
}

// ReadFile returns the bytes of an append-only file between two of its sizes.
type ReadFile func(from, to int64) ([]byte, error)

// Recall sets the fields of a restarted Redis that describe the data of its previous process.
func (r *Recorder) Recall(o *policy.Own, in Info, read ReadFile) {
	r.seq = in.Seq
	v := r.judge(o, in, read)
	if v == fileUnknown {
		return
	}
	o.Source = v.source(r.last.Old)
	if v == fileShort {
		return
	}
	o.HeldID = r.last.ReplID
	o.HeldOffset = r.last.Offset
	o.Final = v == fileFinal
	o.Held = r.last.Replica || o.Final && in.Size == r.gain.size
}

// source returns the source of a file that the record describes. old is Record.Old.
func (v verdict) source(old bool) failover.Source {
	switch {
	case v == fileShort:
		return failover.SourceCutFile
	case v == fileUnsized && old:
		return failover.SourceOlderFile
	case v == fileUnsized:
		return failover.SourceUncheckedFile
	case old:
		return failover.SourceFailedFile
	}
	return failover.SourceWholeFile
}

func (r *Recorder) judge(o *policy.Own, in Info, read ReadFile) verdict {
	if !o.Source.AppendOnly() || o.Loading || r.last.RunID == o.RunID {
		return fileUnknown
	}
	least := r.last.Size
	if r.last.NoBase {
		least += in.BaseSize
	}
	switch {
	case o.Keys == 0 && (r.last.Size == 0 || in.Size < least):
		return fileUnknown // the file may have been deleted
	case in.Seq != 0 && in.Seq < r.last.Seq && !o.Live:
		return fileShort
	case r.last.Size == 0:
		return fileUnsized
	case in.Size < least && !o.Live:
		return fileShort
	case in.Size < least || !r.last.Final:
		return fileIntact
	}
	// Look only once, since the file grows again when this process is promoted.
	if r.gain.runID != o.RunID {
		r.gain = gain{runID: o.RunID, size: in.Size}
		r.gain.expired, r.gain.onlyExpired = countExpired(read, least, in.Size)
	}
	if r.gain.onlyExpired {
		return fileFinal
	}
	return fileIntact // an operator may have allowed writes again
}

// countExpired returns the number of expirations in a part of the file. ok is false if that
// part may have other writes.
func countExpired(read ReadFile, from, to int64) (n int64, ok bool) {
	if from == to {
		return 0, true
	}
	if to-from > maxGain {
		return 0, false
	}
	commands, err := read(from, to)
	if err != nil {
		return 0, false
	}
	return stream.CountExpirations(commands)
}

// Bid returns the fields of a bid that describe the data of o, the state last passed to Recall.
func (r *Recorder) Bid(v *failover.View, o *policy.Own) failover.Bid {
	b := failover.Bid{
		Node: r.node, RunID: o.RunID, ReplID: o.ReplID, Offset: o.Offset, ReplID2: o.ReplID2, Second: o.Second,
		Source: o.Source, Partial: o.Partial, Master: o.Master, Keys: o.Keys,
		Live: o.Live || o.RunID == v.Register.PrevRunID, HeldID: o.HeldID, HeldOffset: o.HeldOffset,
	}
	if o.Final {
		b.Expired = r.gain.expired
	}
	if b.HeldID != "" {
		b.HeldRole = r.last.role()
	}
	if b.ReplID2 == "" && b.ReplID == r.origin.ReplID {
		b.ReplID2 = r.origin.ReplID2
		b.Second = r.origin.Second
	}
	return b
}

func (p *Record) role() string {
	if p.Replica {
		return failover.RoleReplica
	}
	return failover.RoleMaster
}
