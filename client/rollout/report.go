package rollout

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fileset"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
)

// TTL is the TTL of an instance's session. An instance that is frozen, cut off or dead is listed for
// at least so long, and an idle one sends a heartbeat every 40 s.
const TTL = 2 * time.Minute

// State is the relation of an instance to the stored settings.
type State string

// The states.
const (
	Current  State = "current"  // its program has proved them
	Waiting  State = "waiting"  // it waits for its turn
	Starting State = "starting" // its program is trying them
	Failed   State = "failed"   // they have failed
	Silent   State = "silent"   // it has missed a change or a heartbeat; only Read sets this
)

// Report is an instance's description of its own state.
type Report struct {
	// Dirs are the directories of its settings, as it has read them at the rev Seen.
	Dirs []Dir `json:"dirs"`
	Seen int64 `json:"seen"`
	// Lock is the name of its lock, or empty if it takes no turns.
	Lock  string `json:"lock,omitempty"`
	State State  `json:"state"`
	// Reason explains the state Failed.
	Reason string `json:"reason,omitempty"`
	// Proved is a rev at which the store had the last settings that the program has proved. Written
	// is the highest rev of their files. Zero means that they are unknown. Proved is also zero if
	// going back to them has not helped.
	Proved  int64 `json:"proved,omitempty"`
	Written int64 `json:"written,omitempty"`
}

// Dir is a directory of settings.
type Dir struct {
	Path string `json:"path"`
	// Files is the number of its files. A deletion changes it, but leaves no file with a later rev.
	Files int `json:"files"`
}

// UnknownFiles is the number of files in a directory of which the instance may not see all.
const UnknownFiles = -1

// note is the note of an instance's session.
type note struct {
	Exec *Report `json:"exec"`
}

// Publisher publishes the reports of one instance.
type Publisher struct{ s *liveness.Session }

// NewPublisher opens the session of an instance. It also ends the sessions of killed instances on
// this host, which would otherwise be listed as silent.
func NewPublisher(ctx context.Context, st session.Store, program string) (*Publisher, error) {
	s, err := liveness.Open(ctx, st, session.Who(program), session.TTL(TTL))
	if err != nil {
		return nil, err
	}
	s.Go(func(ctx context.Context) { _ = liveness.EndExited(ctx, st) }) // they expire anyway
	return &Publisher{s}, nil
}

// Publish replaces the instance's report. It doesn't wait for the store.
func (p *Publisher) Publish(r Report) { p.s.SetNote(note{&r}) }

// Close removes the instance from the list.
func (p *Publisher) Close() error { return p.s.Close() }

// parseReport returns the content of a session's file. The report is nil unless it is a valid one.
func parseReport(f client.File) (liveness.Record, *Report) {
	if !liveness.MayHaveNote(f.Value) {
		return liveness.Record{}, nil
	}
	var n note
	record, err := liveness.ParseRecord(f.Value)
	if err != nil || json.Unmarshal(record.Note, &n) != nil || n.Exec == nil || len(n.Exec.Dirs) == 0 {
		return record, nil
	}
	isMalformed := func(d Dir) bool { return !IsDir(d.Path) }
	if slices.ContainsFunc(n.Exec.Dirs, isMalformed) || !slices.Contains([]State{Current, Waiting, Starting, Failed}, n.Exec.State) {
		return record, nil
	}
	return record, n.Exec
}

// IsDir reports whether path can name a directory of settings.
func IsDir(path string) bool { return len(path) > 1 && fileset.Of(path).Path == path }
