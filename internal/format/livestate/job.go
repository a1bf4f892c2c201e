package livestate

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// QueueDir has the jobs of package queue, each at <queue>/<state>/<id>. The name of a
// reserved job is <session>-<n>-<id>.
const QueueDir = "/queue/"

// The states of a job.
const (
	Ready    = "ready"
	Reserved = "reserved"
	Delayed  = "delayed"
	Buried   = "buried"
)

// JobDir returns the directory of a queue's jobs in one state.
func JobDir(queue, state string) string { return QueueDir + queue + "/" + state }

// SplitJobPath returns the parts of the path of a job.
func SplitJobPath(path string) (queue, state, id string) {
	queue, rest, _ := strings.Cut(strings.TrimPrefix(path, QueueDir), "/")
	state, id, _ = strings.Cut(rest, "/")
	if parts := strings.SplitN(id, "-", 3); state == Reserved && len(parts) == 3 {
		id = parts[2]
	}
	return queue, state, id
}

// JobVersion is the version of the format of Job.
const JobVersion = 1

// Job is the content of a job's file: a header, which is a line of JSON, and the body.
type Job struct {
	V       int   `json:"v"`
	Tries   int   `json:"tries"`
	TTRms   int64 `json:"ttr_ms"`
	DelayMs int64 `json:"delay_ms,omitempty"`
	// Reason, MaxTries and PauseMs are missing in files of releases before
	// Queue.BuryAfter, which ignore and drop them.
	Reason   string `json:"reason,omitempty"`
	MaxTries int    `json:"max_tries,omitempty"`
	PauseMs  int64  `json:"pause_ms,omitempty"`

	// Padding is the number of spaces after the JSON. They let the header grow in a
	// full directory.
	Padding int    `json:"-"`
	Body    []byte `json:"-"`
}

// ParseJob decodes the file of a job. ok is false if it has no header of JobVersion.
func ParseJob(value []byte) (j Job, ok bool) {
	line, body, ok := bytes.Cut(value, []byte("\n"))
	if !ok || json.Unmarshal(line, &j) != nil || j.V != JobVersion {
		return Job{}, false
	}
	j.Padding = len(line) - len(bytes.TrimRight(line, " "))
	j.Body = body
	return j, true
}

// Header returns the header without its padding.
func (j *Job) Header() []byte {
	line, _ := json.Marshal(j) // can't fail: it has only numbers and text
	return line
}

// Encode returns the file of the job.
func (j *Job) Encode() []byte {
	return slices.Concat(j.Header(), bytes.Repeat([]byte(" "), j.Padding), []byte("\n"), j.Body)
}
