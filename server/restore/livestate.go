package restore

import (
	"math"
	"strings"
	"time"

	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/format/nodeauthor"
	"github.com/doozer-store/doozer/store"
)

// A backup has an old copy of the live state (package livestate). Most of it corrects
// itself: sessions expire, and their files are deleted. Sequences, jobs and the keys of
// the etcd port need help.

// LiveState describes how a restore has changed sequences and jobs.
type LiveState struct {
	// Sequences has the next number of each sequence.
	Sequences map[string]int64
	// Buried is the number of jobs that were moved to the buried jobs of their
	// queues.
	Buried int
}

const (
	// sequenceGap is the minimum increase of a sequence. It exceeds the numbers that a
	// cluster usually gives out between the backup and the restore.
	sequenceGap = 1_000_000
	// sequenceBlocks is the same in blocks, for programs that reserve large ones.
	sequenceBlocks = 1000
)

// fixLiveState raises all sequences, because the numbers that were given out since
// the backup are unknown, and buries all jobs, because they may be done. node is the
// name of the first node. It can't fail, so every backup that verifies can be restored.
func fixLiveState(st *store.Store, node string) LiveState {
	return LiveState{Sequences: raiseSequences(st, node), Buried: buryJobs(st, node)}
}

// raiseSequences raises the sequences of a restored store, and returns their next
// numbers. The numbers follow the clock as the revs do, so that a second restore of the
// same backup doesn't repeat the numbers of the first.
func raiseSequences(st *store.Store, node string) map[string]int64 {
	raised := make(map[string]int64)
	var ops []store.Op
	st.Each(livestate.SequenceDir+"*", func(e *store.Event) {
		next := livestate.ParseSequence(e.Value())
		if next == 0 {
			return // not written by package sequence
		}
		block := int64(0)
		// The rise by an earlier restore is no block.
		if before, err := st.Get(e.Path(), e.Rev-1); err == nil && e.Message() != adjustMessage {
			block = max(next-livestate.ParseSequence(before.Value()), 0)
		}
		next = saturatingAdd(next, max(sequenceGap, min(block, math.MaxInt64/sequenceBlocks)*sequenceBlocks))
		if next < st.Rev() {
			next = st.Rev()
		} else { // the sequence is ahead of the clock
			next = saturatingAdd(next, st.Raised())
		}
		raised[strings.TrimPrefix(e.Path(), livestate.SequenceDir)] = next
		ops = append(ops, store.Op{Path: e.Path(), Value: livestate.EncodeSequence(next)})
	})
	for _, op := range ops {
		adjustFiles(st, node, op) // can't fail, because the file exists
	}
	return raised
}

// saturatingAdd returns a+b, but at most the highest number.
func saturatingAdd(a, b int64) int64 { return min(a, math.MaxInt64-b) + b }

// buryJobs buries the jobs of all queues, and returns their number. It leaves a job as it
// is if another file is in the way, which only files that were written by hand can be.
func buryJobs(st *store.Store, node string) (buried int) {
	var jobs []*store.Event
	st.Each(livestate.QueueDir+"**", func(e *store.Event) {
		if livestate.KindOf(e.Path(), e.Value()) == livestate.Jobs {
			jobs = append(jobs, e)
		}
	})
	for _, e := range jobs {
		queue, _, id := livestate.SplitJobPath(e.Path())
		to := livestate.JobDir(queue, livestate.Buried) + "/" + id
		if _, err := st.Get(to, 0); err == nil { // also if the job is buried already
			continue
		}
		job := e.Value()
		if j, ok := livestate.ParseJob(job); ok {
			j.Reason = "the store was restored; the job may be done"
			job = j.Encode()
		}
		if adjustFiles(st, node, store.Op{Path: e.Path(), Del: true}, store.Op{Path: to, Value: job}) {
			buried++
		}
	}
	return buried
}

// adjustMessage is the message of the changes that adjustFiles makes.
const adjustMessage = "the backup may be older than this file"

// adjustFiles applies ops regardless of size limits, and reports whether they were possible.
func adjustFiles(st *store.Store, node string, ops ...store.Op) bool {
	return applyWrite(st, node, adjustMessage, ops...)
}

// applyWrite is like adjustFiles, with another message.
func applyWrite(st *store.Store, node, message string, ops ...store.Op) bool {
	c := store.Command{Kind: store.Write, Author: nodeauthor.Of(node), Message: message, Ops: ops}
	return st.Replay(st.Rev()+1, time.Now().UnixNano(), &c) == nil
}
