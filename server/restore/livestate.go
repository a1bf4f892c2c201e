package restore

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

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
	st.Each("/sequence/*", func(e *store.Event) {
		next := number(e.Value())
		if next == 0 {
			return // not written by package sequence
		}
		block := int64(0)
		// The rise by an earlier restore is no block.
		if before, err := st.Get(e.Path(), e.Rev-1); err == nil && e.Message() != changeMessage {
			block = max(next-number(before.Value()), 0)
		}
		next = add(next, max(sequenceGap, min(block, math.MaxInt64/sequenceBlocks)*sequenceBlocks))
		if next < st.Rev() {
			next = st.Rev()
		} else { // the sequence is ahead of the clock
			next = add(next, st.Raised())
		}
		raised[strings.TrimPrefix(e.Path(), "/sequence/")] = next
		ops = append(ops, store.Op{Path: e.Path(), Value: strconv.AppendInt(nil, next, 10)})
	})
	for _, op := range ops {
		change(st, node, op) // can't fail, because the file exists
	}
	return raised
}

// add returns a+b, but at most the highest number.
func add(a, b int64) int64 { return min(a, math.MaxInt64-b) + b }

// buryJobs buries the jobs of all queues, and returns their number. It leaves a job as it
// is if another file is in the way, which only files that were written by hand can be.
func buryJobs(st *store.Store, node string) (buried int) {
	var jobs []*store.Event
	st.Each("/queue/*/*/*", func(e *store.Event) { jobs = append(jobs, e) })
	for _, e := range jobs {
		to := buriedPath(e.Path())
		if _, err := st.Get(to, 0); to == "" || err == nil {
			continue
		}
		job := withReason(e.Value(), "the store was restored; the job may be done")
		if change(st, node, store.Op{Path: e.Path(), Del: true}, store.Op{Path: to, Value: job}) {
			buried++
		}
	}
	return buried
}

// changeMessage is the message of the changes that change makes.
const changeMessage = "the backup may be older than this file"

// change applies ops regardless of size limits, and reports whether they were possible.
func change(st *store.Store, node string, ops ...store.Op) bool {
	return replay(st, node, changeMessage, ops...)
}

func replay(st *store.Store, node, message string, ops ...store.Op) bool {
	c := store.Command{Kind: store.Write, Author: "node " + node, Message: message, Ops: ops}
	return st.Replay(st.Rev()+1, time.Now().UnixNano(), &c) == nil
}

// number returns the number in the file of a sequence, or 0.
func number(value []byte) int64 {
	n, err := strconv.ParseInt(string(bytes.TrimSpace(value)), 10, 64)
	if err != nil || n < 1 {
		return 0
	}
	return n
}

// buriedPath returns the path at which a job of package queue is buried. It returns
// "" for a buried job, and for other files.
func buriedPath(path string) string {
	dir, id := path[:strings.LastIndexByte(path, '/')], path[strings.LastIndexByte(path, '/')+1:]
	queue, state := dir[:strings.LastIndexByte(dir, '/')], dir[strings.LastIndexByte(dir, '/')+1:]
	switch state {
	case "ready", "delayed":
	case "reserved": // its name begins with the session and a number
		parts := strings.SplitN(id, "-", 3)
		if len(parts) < 3 {
			return ""
		}
		id = parts[2]
	default:
		return ""
	}
	return queue + "/buried/" + id
}

// withReason adds a reason to the header of a job, which is a line of JSON. It keeps
// the spaces after the JSON, which the job needs to run in a full directory.
func withReason(job []byte, reason string) []byte {
	line, body, ok := bytes.Cut(job, []byte("\n"))
	var header map[string]any
	if !ok || json.Unmarshal(line, &header) != nil || header == nil {
		return job
	}
	header["reason"] = reason
	text, err := json.Marshal(header)
	if err != nil {
		return job
	}
	padding := line[len(bytes.TrimRight(line, " ")):]
	return slices.Concat(text, padding, []byte("\n"), body)
}
