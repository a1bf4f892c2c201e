package policy_test

import (
	"fmt"
	"io"
	"slices"
	"time"

	. "github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/position"
	"github.com/doozer-store/doozer/redis/stream"
)

// This file has the data of the servers, and their files.

// simOp is the kind of an entry.
type simOp uint8

const (
	opPing   simOp = iota // reaches the replicas, but no file
	opExpire              // the master deletes a key, even while it rejects writes
	opAdd                 // a client adds a key
	opChange              // a client changes a key
	opPop                 // a client removes the last element of a key
	numOps
)

// entry is a command of a replication stream: a unique number times numOps, plus its kind.
type entry int

func (w *world) newEntry(op simOp) entry { return entry(w.id()*int(numOps) + int(op)) }

func (e entry) op() simOp { return simOp(e % entry(numOps)) }

// isWrite reports whether a client has sent e.
func (e entry) isWrite() bool { return e.op() >= opAdd }

// simLoad is a kind of data.
type simLoad struct {
	name    string
	maxKeys int64 // zero means that no key is popped or expires
}

var simLoads = []simLoad{{"growing", 0}, {"shrinking", 100}, {"tiny", 4}}

// newWrite returns a client's next write to r.
func (w *world) newWrite(r *simRedis) entry {
	switch {
	case w.load.maxKeys == 0 || w.rng.Int64N(w.load.maxKeys) >= r.keys():
		return w.newEntry(opAdd)
	case w.chance(50):
		return w.newEntry(opPop)
	}
	return w.newEntry(opChange)
}

// execute appends an entry to the log of a master.
func (w *world) execute(r *simRedis, e entry) {
	r.log = append(r.log, e)
	if r.keys() == 0 {
		w.emptied = e
	}
	for _, a := range w.agents {
		if a.redis == r && a.gate {
			a.streamed = Position{ReplID: r.replid, Offset: r.offset()}
		}
	}
}

func (r *simRedis) keys() (n int64) {
	for _, e := range r.log {
		switch e.op() {
		case opAdd:
			n++
		case opPop, opExpire:
			n--
		}
	}
	return n
}

// simFile is the state of a server's append-only file.
type simFile struct {
	aof      bool
	base     int // entries of the log before offset 0, since the file has no offsets
	synced   int // entries of the log that survive a power cut
	syncedAt int
	// compacted is the number of entries of the log that a rewrite has put into the base file.
	compacted int
	// rewrites is the number of times that the file has been rewritten.
	rewrites int
	// rewriteEnds is the end of the current rewrite, or zero.
	rewriteEnds int
	// outdated reports that the file still has oldLog, the data from before a full copy.
	outdated bool
	oldLog   []entry
	received int64
	// failing reports that the disk is full. The file then has only the first written entries.
	failing bool
	written int
	// excess is the size of an incomplete command that the process has cut off, and still counts.
	excess int64
}

// inFile returns the entries of the log that the file has.
func (r *simRedis) inFile() []entry {
	if r.failing {
		return r.log[:min(r.written, len(r.log))]
	}
	return r.log
}

// appended returns the entries of the file after its base.
func (r *simRedis) appended() []entry {
	file := r.inFile()
	tail := slices.Clone(file[min(r.compacted, len(file)):])
	return slices.DeleteFunc(tail, func(e entry) bool { return e.op() == opPing })
}

// info returns what INFO says about the file. Its base and each entry have the size 1.
func (w *world) info(r *simRedis) position.Info {
	in := position.Info{At: w.time(), Received: r.received, Ungated: r.byHand && !r.shut}
	if r.aof {
		in.BaseSize = 1
		in.Seq = 1 + int64(r.rewrites)
		in.Size = r.fileSize() + r.excess
		in.Failing = r.failing
		in.Rewriting = r.rewriteEnds != 0
	}
	return in
}

func (r *simRedis) fileSize() int64 { return 1 + int64(len(r.appended())) }

// readFile implements position.ReadFile.
func (r *simRedis) readFile(from, to int64) (part []byte, err error) {
	if to > r.fileSize() {
		return nil, io.EOF
	}
	names := map[simOp]string{opExpire: "DEL", opAdd: "INCR", opChange: "INCR", opPop: "RPOP"}
	for _, e := range r.appended()[from-1 : to-1] {
		part = append(part, stream.Encode(names[e.op()], "key")...)
	}
	return part, nil
}

func (w *world) time() time.Time { return time.UnixMilli(int64(w.now)) }

// tendData does what a server does by itself in d milliseconds.
func (w *world) tendData(r *simRedis, d int) {
	if !r.up || r.hung {
		return
	}
	if r.master && !r.ending && w.now >= r.pausedUntil {
		if w.chance(2) {
			w.execute(r, w.newEntry(opPing))
		}
		if w.load.maxKeys > 0 && w.rng.IntN(200) < min(d, 100) && r.keys() > 0 {
			w.execute(r, w.newEntry(opExpire))
		}
	}
	if r.rewriteEnds != 0 && w.now >= r.rewriteEnds && !r.partial && r.fault == diskOK {
		r.excess = 0
		r.rewriteEnds = 0
		r.rewrites++
		r.outdated = false
		r.compacted = len(r.log)
		r.synced = len(r.log)
	}
	if r.fault == diskStalled && w.now >= r.hangsAt {
		r.hung = true
	}
	if w.now-r.syncedAt >= 1000+r.fault.delay() {
		r.synced = len(r.inFile())
		r.syncedAt = w.now
	}
}

// beginCopy is called before a full copy replaces the data of r.
func (w *world) beginCopy(r *simRedis) {
	r.received++
	if !r.aof {
		return
	}
	if !r.outdated {
		r.outdated = true
		r.oldLog = slices.Clone(r.log)
	}
	r.rewriteEnds = w.now + 100 + w.rng.IntN(1000)
}

// boot starts the process, fenced and with the data from its disk.
func (w *world) boot(r *simRedis) {
	*r = simRedis{
		aof: w.logs, compacted: r.compacted, rewrites: r.rewrites, excess: r.halfCommand,
		simServerHistory: r.simServerHistory,
		fault:            r.fault,
		hangsAt:          r.hangsAt,
		addr:             r.addr,
		up:               true,
		runID:            w.id(),
		fenced:           true,
		cut:              r.cut,
		blocked:          r.blocked,
		log:              slices.Clone(r.disk),
		replid:           fmt.Sprintf("r%d", w.id()),
		disk:             r.disk,
		diskID:           r.diskID,
		second:           -1,
		saved:            r.saved,
		savedID:          r.savedID,
	}
	switch {
	case r.aof:
		r.compacted = min(r.compacted, len(r.log))
		r.base = len(r.log)
		r.synced = len(r.log)
		r.syncedAt = w.now - w.rng.IntN(1000)
	case r.disk != nil:
		r.replid = r.diskID
	}
}

// kill ends a process. Its host keeps running.
func (w *world) kill(r *simRedis) {
	w.logf("%s: the process ends with %d keys at %s:%d", r.addr, r.keys(), r.replid, r.offset())
	r.up = false
	r.hung = false
	r.diskID = r.replid
	switch {
	case r.outdated:
		r.disk = r.oldLog
	case r.aof:
		r.disk = slices.Clone(r.inFile())
	case w.saves:
		r.disk = slices.Clone(r.saved)
		r.diskID = r.savedID
	default:
		r.disk = w.randomFile(r)
	}
}

// randomFile returns an RDB file that r may have saved, or nil. It lacks the newest entries:
// usually up to four, sometimes more or all.
func (w *world) randomFile(r *simRedis) []entry {
	if w.chance(50) || len(r.log) == 0 || r.partial {
		return nil
	}
	since := w.rng.IntN(len(r.log) + 1)
	if w.chance(60) {
		since = min(since, 1+w.rng.IntN(4))
	}
	if r.second > int64(len(r.log)-since) {
		return nil
	}
	return slices.Clone(r.log[:len(r.log)-since])
}

// terminate ends a process in an orderly way, with all its data on disk.
func (w *world) terminate(r *simRedis) {
	w.kill(r)
	if !r.aof && !r.partial {
		r.disk = slices.Clone(r.log)
		r.diskID = r.replid
		r.saved = r.disk
		r.savedID = r.diskID
	}
}

// tear removes some or all entries that were not synced from a stopped server's file.
func (w *world) tear(r *simRedis) {
	if !r.aof || r.outdated {
		return
	}
	keep := min(r.synced, len(r.disk))
	if w.chance(50) {
		keep += w.rng.IntN(len(r.disk) - keep + 1)
	}
	r.disk = r.disk[:keep]
}
