package boot

import (
	"path/filepath"

	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/state"
)

// openLog opens the log, and repairs damage in it that the checkpoint covers.
func (n *Node) openLog() (err error) {
	runs := n.member.Runs()
	n.wal, err = wal.Open(wal.Options{
		Dir: filepath.Join(n.cfg.DataDir, datadir.LogDir), BootstrapID: n.id.BootstrapID(), Node: n.id.ID,
		SegmentSize: n.cfg.SegmentBytes, OnSync: n.observeSync,
		NewestSegment: runs.Segment(), OnSegment: runs.RecordSegment, Checkpoint: n.verifyCheckpoint,
	})
	if err != nil {
		return err
	}
	if t := n.wal.TornTail(); t != nil {
		// Expected after a crash or a power cut. The write was never acknowledged.
		n.cfg.Logger.Warn("removed an incomplete write from the end of the log", "segment", t.Segment, "offset", t.Offset, "bytes", t.Bytes)
	}
	if damage := n.wal.Repaired(); damage != nil {
		n.reportRepair(damage.Error() + "; rewrote the log without the part that the checkpoint covers")
	}
	return nil
}

// verifyCheckpoint returns the last entry of the checkpoint, if all its records are
// intact. Otherwise the log may have the only copy of the writes before it.
func (n *Node) verifyCheckpoint() (wal.Position, error) {
	meta := n.db.Meta()
	_, err := state.LoadRecords(nil, meta.Index, n.db.Load)
	return wal.Position{Index: meta.Index, Term: meta.Term}, err
}
