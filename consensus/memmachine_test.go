package consensus

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// machineState is a list of commands, and the part of the log that contains them.
type machineState struct {
	Meta Meta
	List []string
}

// machine is a StateMachine that keeps all applied commands. The result of a
// command is its position in the list.
type machine struct {
	mu       sync.Mutex
	now      machineState // of its Meta, only Index is up to date
	durable  machineState
	lastTime int64

	checkpoints      []Meta
	staged           int // snapshots that are staged
	installs         int
	resumeCheckpoint chan struct{} // checkpoints wait for it unless it is nil
	resumeApply      chan struct{} // Apply waits for it unless it is nil
	failInstall      error
	failCommit       error
	afterInstall     func() // called after a snapshot was installed
}

func newMachine(m Meta) *machine {
	s := machineState{Meta: m}
	return &machine{now: s, durable: s}
}

func (m *machine) Apply(index uint64, now int64, commands [][]byte, results []any) {
	m.mu.Lock()
	resume := m.resumeApply
	m.mu.Unlock()
	if resume != nil {
		<-resume
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if index <= m.now.Meta.Index {
		panic(fmt.Sprintf("apply %d after %d", index, m.now.Meta.Index))
	}
	m.now.Meta.Index = index
	m.lastTime = now
	for i, c := range commands {
		results[i] = len(m.now.List)
		m.now.List = append(m.now.List, string(c))
	}
}

func (m *machine) Checkpoint(meta Meta) func() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := machineState{Meta: meta, List: slices.Clip(m.now.List)}
	installs := m.installs
	return func() error {
		m.mu.Lock()
		resume := m.resumeCheckpoint
		m.mu.Unlock()
		if resume != nil {
			<-resume
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.failCommit != nil {
			return m.failCommit
		}
		if m.installs != installs {
			return nil
		}
		m.durable = s
		m.checkpoints = append(m.checkpoints, meta)
		return nil
	}
}

func (m *machine) OpenSnapshot() (Meta, io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.durable.Meta, &stateStream{state: m.durable}, nil
}

// stateStream streams a state. StageSnapshot takes the state directly, since some
// tests stage thousands of snapshots a second. Other readers get JSON.
type stateStream struct {
	state machineState
	text  *bytes.Reader
}

func (s *stateStream) Read(b []byte) (int, error) {
	if s.text == nil {
		text, err := json.Marshal(s.state)
		if err != nil {
			return 0, err
		}
		s.text = bytes.NewReader(text)
	}
	return s.text.Read(b)
}

func (s *stateStream) Close() error { return nil }

var errCutStream = errors.New("the stream was cut")

func (m *machine) StageSnapshot(meta Meta, r io.Reader) (func() error, func(), error) {
	var s machineState
	if sent, ok := r.(*stateStream); ok && sent.text == nil {
		s = sent.state
		s.Meta.ConfState = proto.Clone(s.Meta.ConfState).(*raftpb.ConfState)
	} else if err := json.NewDecoder(r).Decode(&s); err != nil {
		return nil, nil, err
	}
	if s.Meta.Index != meta.Index || s.Meta.Term != meta.Term {
		return nil, nil, fmt.Errorf("stream has index %d, message has index %d", s.Meta.Index, meta.Index)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.staged++
	return func() error { return m.install(s) }, m.discard, nil
}

func (m *machine) install(s machineState) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failInstall != nil {
		return m.failInstall
	}
	m.staged--
	m.installs++
	m.now, m.durable = s, s
	m.now.List = slices.Clone(s.List)
	if m.afterInstall != nil {
		m.afterInstall()
	}
	return nil
}

func (m *machine) discard() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.staged--
}

func (m *machine) list() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.now.List)
}

func (m *machine) size() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.now.List)
}

// crash restores the durable state.
func (m *machine) crash() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = m.durable
	m.now.List = slices.Clone(m.durable.List)
	m.staged = 0
}

func (m *machine) with(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *machine) meta() Meta {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.durable.Meta
}

func (m *machine) confState() *raftpb.ConfState { return m.meta().ConfState }

// installFuncMachine is a StateMachine that installs a staged snapshot by calling install.
type installFuncMachine struct{ install func() error }

func (installFuncMachine) Apply(uint64, int64, [][]byte, []any) {}
func (installFuncMachine) Checkpoint(Meta) func() error         { return func() error { return nil } }
func (installFuncMachine) OpenSnapshot() (Meta, io.ReadCloser, error) {
	return Meta{}, nil, errCutStream
}
func (s installFuncMachine) StageSnapshot(Meta, io.Reader) (func() error, func(), error) {
	return s.install, func() {}, nil
}
