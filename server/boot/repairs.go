package boot

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// repairsFile is the file in the data directory that has the repairRecord.
const repairsFile = "repairs.json"

// repairWarningTime is the time for which a node warns after a repair. It outlasts a
// weekend.
const repairWarningTime = 72 * time.Hour

// repairRecord describes the repairs of a data directory.
type repairRecord struct {
	Count int
	// Time and What describe the last repair.
	Time time.Time
	What string
}

// repairTracker holds the repairRecord of a node. The zero value is ready for use.
type repairTracker struct{ record atomic.Pointer[repairRecord] }

// get returns the record. The first call reads it from dir. The file only informs, so a
// missing or damaged one counts as empty.
func (r *repairTracker) get(dir string) repairRecord {
	if r.record.Load() == nil {
		var saved repairRecord
		data, err := os.ReadFile(filepath.Join(dir, repairsFile))
		if err != nil || json.Unmarshal(data, &saved) != nil {
			saved = repairRecord{}
		}
		r.record.CompareAndSwap(nil, &saved)
	}
	return *r.record.Load()
}

// reportRepair reports a repair in the log, the status and the metrics, also after a
// restart. what names the damage and what was done about it, on one line.
//
// It needs only n.cfg and the lock of the data directory, so the steps of open may call
// it. Calls must not overlap.
func (n *Node) reportRepair(what string) {
	dir := n.cfg.DataDir
	record := repairRecord{Count: n.repairs.get(dir).Count + 1, Time: time.Now().UTC(), What: what}
	n.repairs.record.Store(&record)
	n.cfg.Logger.Warn("repaired the data directory; check the disk", "dir", dir, "repair", what)

	path := filepath.Join(dir, repairsFile)
	data, err := json.MarshalIndent(record, "", "\t")
	if err == nil {
		err = wholefile.Write(path, path+".new", append(data, '\n'))
	}
	if err != nil {
		n.cfg.Logger.Warn("can't save the report of a repair", "err", err)
	}
}

// repairWarning returns a warning for repairWarningTime after a repair, or "".
func (n *Node) repairWarning() string {
	r := n.repairs.get(n.cfg.DataDir)
	if r.Count == 0 || time.Since(r.Time) >= repairWarningTime {
		return ""
	}
	return fmt.Sprintf("data directory %s was repaired at %s (repair %d: %s): check the disk, and replace it if this repeats",
		n.cfg.DataDir, r.Time.Format(time.RFC3339), r.Count, r.What)
}
