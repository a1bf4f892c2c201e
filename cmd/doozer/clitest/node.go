package clitest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/test/watches"
)

// fakeStore implements only those parts of a store that matter to the verbs. It is
// a list of changes, which every read replays. The time of a rev is fakeTime plus
// one second per rev.
type fakeStore struct {
	Mu      sync.Mutex
	events  []*doozerpb.Event // by rev
	rev     int64
	changed chan struct{} // closed and replaced by every change
	oldest  int64
}

var fakeTime = time.Date(2026, 1, 2, 3, 4, 0, 0, time.UTC)

// farRev is a rev that no test reaches.
const farRev = 1000

// Node serves a fakeStore over gRPC.
type Node struct {
	doozerpb.UnimplementedDoozerServer
	Store *fakeStore
	Addr  string
	id    uint64
	// Tests set these fields before the first call.
	Age     uint64
	Members []*doozerpb.Member
	Refuse  *doozerpb.Error // if set, the response to every write
	Clock   time.Time       // if zero, the node reports no clock, like older versions
	Cut     bool            // the node has no majority: requests that need one fail after their timeout
	// Valued reports whether the last list or log request asked for values. Guarded
	// by Store.Mu.
	Valued bool
}

// StartNode serves an empty store on Network until the test ends.
func StartNode(t *testing.T) *Node {
	t.Helper()
	return StartNodeOn(t, Network.Listen())
}

// StartNodeTCP serves an empty store on a TCP port, for other processes.
func StartNodeTCP(t *testing.T) *Node {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return StartNodeOn(t, lis)
}

func StartNodeOn(t *testing.T, lis net.Listener) *Node {
	t.Helper()
	n := &Node{Store: &fakeStore{changed: make(chan struct{})}, Addr: lis.Addr().String(), id: 1}
	n.Members = []*doozerpb.Member{{Id: 1, Name: "n1", Addr: n.Addr, Voter: true, Connected: true, Version: "v1.2.3"}}
	srv := grpc.NewServer()
	doozerpb.RegisterDoozerServer(srv, n)
	served := make(chan error, 1)
	go func() { served <- srv.Serve(lis) }()
	t.Cleanup(func() {
		srv.Stop()
		if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			t.Error(err)
		}
	})
	return n
}

// fail returns an error in the form in which a node sends it.
func fail(e *doozerpb.Error) error {
	st, err := status.New(codes.FailedPrecondition, e.Message).WithDetails(e)
	if err != nil {
		return err
	}
	return st.Err()
}

func (s *fakeStore) header(n *Node) *doozerpb.Header {
	return &doozerpb.Header{ClusterId: []byte("0123456789abcdef"), Epoch: 1, Node: n.id, Rev: s.rev, AgeMs: n.Age, Leader: 1}
}

// files returns the files in their state at rev; 0 means the current state.
func (s *fakeStore) files(rev int64) map[string]*doozerpb.File {
	files := map[string]*doozerpb.File{}
	for _, ev := range s.events {
		if rev != 0 && ev.Rev > rev {
			break
		}
		if ev.Kind == doozerpb.Event_DEL {
			delete(files, ev.Path)
			continue
		}
		files[ev.Path] = &doozerpb.File{
			Path: ev.Path, Value: ev.Value, Rev: ev.Rev, Len: int64(len(ev.Value)), Time: ev.Time,
			Author: ev.Author, Message: ev.Message, Exists: true,
		}
	}
	return files
}

// stat returns the file at path, or a directory if other files are below path.
func (s *fakeStore) stat(path string, rev int64) (*doozerpb.File, *doozerpb.Error) {
	if rev != 0 && rev < s.oldest {
		return nil, &doozerpb.Error{Code: doozerpb.Code_TOO_LATE, Message: "too late", Rev: s.oldest}
	}
	files := s.files(rev)
	if f := files[path]; f != nil {
		return f, nil
	}
	names := map[string]bool{}
	for p := range files {
		if rest, ok := strings.CutPrefix(p, strings.TrimSuffix(path, "/")+"/"); ok {
			name, _, _ := strings.Cut(rest, "/")
			names[name] = true
		}
	}
	if len(names) == 0 && path != "/" {
		return nil, &doozerpb.Error{Code: doozerpb.Code_NOENT, Message: "no such file", Path: path}
	}
	return &doozerpb.File{Path: path, IsDir: true, Len: int64(len(names)), Exists: true, Hash: 0xfeed}, nil
}

// check returns an error if a condition does not hold.
func (s *fakeStore) check(path string, cond *doozerpb.If) *doozerpb.Error {
	var rev int64
	if f := s.files(0)[path]; f != nil {
		rev = f.Rev
	}
	switch cond.GetKind() {
	case doozerpb.If_MISSING:
		if rev == 0 {
			return nil
		}
	case doozerpb.If_UNCHANGED:
		if rev != 0 && rev <= cond.Rev {
			return nil
		}
	default:
		return nil
	}
	return &doozerpb.Error{Code: doozerpb.Code_REV_MISMATCH, Message: "revision mismatch", Path: path, Rev: rev}
}

// txn applies a transaction. All writes are transactions.
func (n *Node) txn(req *doozerpb.TxnRequest) (int64, *doozerpb.Error) {
	s := n.Store
	if n.Refuse != nil {
		return 0, n.Refuse
	}
	for i, c := range req.Conditions {
		if err := s.check(c.Path, c.If); err != nil {
			err.Index = uint32(i)
			return 0, err
		}
	}
	for i, op := range req.Ops {
		f, err := s.stat(op.Path, 0)
		switch {
		case strings.HasPrefix(op.Path, "/ctl"):
			return 0, &doozerpb.Error{Code: doozerpb.Code_READ_ONLY, Message: fmt.Sprintf("%q: belongs to doozer itself", op.Path), Path: op.Path, Index: uint32(i), Op: true}
		case op.Del && err != nil:
			return 0, &doozerpb.Error{Code: doozerpb.Code_NOENT, Message: "no such file", Path: op.Path, Index: uint32(i), Op: true}
		case err == nil && f.IsDir:
			return 0, &doozerpb.Error{Code: doozerpb.Code_ISDIR, Message: "is a directory", Path: op.Path, Index: uint32(i), Op: true}
		}
	}
	s.rev++
	for _, op := range req.Ops {
		ev := &doozerpb.Event{
			Path: op.Path, Value: op.Value, Len: int64(len(op.Value)), Rev: s.rev, Author: "tester", Message: req.Message,
			Time: fakeTime.Add(time.Duration(s.rev) * time.Second).UnixNano(),
		}
		if op.Del {
			ev.Kind, ev.Value = doozerpb.Event_DEL, nil
		}
		s.events = append(s.events, ev)
	}
	close(s.changed)
	s.changed = make(chan struct{})
	return s.rev, nil
}

// matching converts a glob to a regular expression, which is slow but simple.
func matching(glob string) *regexp.Regexp {
	r := strings.NewReplacer(`\*\*`, `.*`, `\*`, `[^/]*`, `\?`, `[^/]`)
	return regexp.MustCompile(`^` + r.Replace(regexp.QuoteMeta(glob)) + `$`)
}

// serve handles one request of a pipeline.
func (n *Node) serve(req *doozerpb.Request) *doozerpb.Response {
	s := n.Store
	s.Mu.Lock()
	defer s.Mu.Unlock()
	res := &doozerpb.Response{Tag: req.Tag}
	var err *doozerpb.Error
	switch op := req.Op.(type) {
	case *doozerpb.Request_Get:
		f, e := s.stat(op.Get.Path, op.Get.Rev)
		if err = e; err == nil && f.IsDir {
			err = &doozerpb.Error{Code: doozerpb.Code_ISDIR, Message: "is a directory", Path: op.Get.Path}
		}
		res.Result = &doozerpb.Response_Get{Get: &doozerpb.GetResponse{File: f}}
	case *doozerpb.Request_Stat:
		f, e := s.stat(op.Stat.Path, op.Stat.Rev)
		err = e
		res.Result = &doozerpb.Response_Stat{Stat: &doozerpb.StatResponse{File: f}}
	case *doozerpb.Request_Set:
		r, e := n.txn(&doozerpb.TxnRequest{
			Conditions: []*doozerpb.Condition{{Path: op.Set.Path, If: op.Set.If}},
			Ops:        []*doozerpb.Op{{Path: op.Set.Path, Value: op.Set.Value}}, Message: op.Set.Message,
		})
		err = e
		res.Result = &doozerpb.Response_Set{Set: &doozerpb.SetResponse{Rev: r}}
	case *doozerpb.Request_Del:
		r, e := n.txn(&doozerpb.TxnRequest{
			Conditions: []*doozerpb.Condition{{Path: op.Del.Path, If: op.Del.If}},
			Ops:        []*doozerpb.Op{{Path: op.Del.Path, Del: true}}, Message: op.Del.Message,
		})
		err = e
		res.Result = &doozerpb.Response_Del{Del: &doozerpb.DelResponse{Rev: r}}
	case *doozerpb.Request_Txn:
		r, e := n.txn(op.Txn)
		err = e
		res.Result = &doozerpb.Response_Txn{Txn: &doozerpb.TxnResponse{Rev: r}}
	case *doozerpb.Request_List:
		l, e := n.list(op.List)
		err = e
		res.Result = &doozerpb.Response_List{List: l}
	case *doozerpb.Request_Rev:
		res.Result = &doozerpb.Response_Rev{Rev: &doozerpb.RevResponse{Rev: s.rev, Oldest: s.oldest}}
	case *doozerpb.Request_Self:
		res.Result = &doozerpb.Response_Self{Self: &doozerpb.SelfResponse{Name: "n1", Version: "v1.2.3", Identity: "tester"}}
	case *doozerpb.Request_Nop:
		res.Result = &doozerpb.Response_Nop{Nop: &doozerpb.NopResponse{}}
	case *doozerpb.Request_Register:
		res.Result = &doozerpb.Response_Register{Register: &doozerpb.RegisterResponse{Client: 1, TtlMs: 600_000, Window: 4096}}
	case *doozerpb.Request_Status:
		res.Result = &doozerpb.Response_Status{Status: n.status()}
	default:
		err = &doozerpb.Error{Code: doozerpb.Code_BAD_REQUEST, Message: fmt.Sprintf("the fake node does not support %T", op)}
	}
	if err != nil {
		res.Result = &doozerpb.Response_Error{Error: err}
	}
	return res
}

// list returns a whole directory, or all matches of a glob, in a single page.
func (n *Node) list(req *doozerpb.ListRequest) (*doozerpb.ListResponse, *doozerpb.Error) {
	s := n.Store
	rev := cmp.Or(req.Rev, s.rev)
	res := &doozerpb.ListResponse{Header: s.header(n), Rev: rev}
	found := map[string]*doozerpb.File{}
	if req.Glob != "" {
		match := matching(req.Glob)
		for path, f := range s.files(rev) {
			if match.MatchString(path) {
				found[path] = f
			}
		}
		if req.Glob == "/ctl/node/*/addr" { // the client reads the addresses of the members here
			for _, m := range n.Members {
				path := fmt.Sprintf("/ctl/node/%d/addr", m.Id)
				found[path] = &doozerpb.File{Path: path, Value: []byte(m.Addr), Len: int64(len(m.Addr))}
			}
		}
	} else {
		dir, err := s.stat(req.Dir, rev)
		if err != nil {
			return nil, err
		}
		if !dir.IsDir {
			return nil, &doozerpb.Error{Code: doozerpb.Code_NOTDIR, Message: "not a directory", Path: req.Dir}
		}
		prefix := strings.TrimSuffix(req.Dir, "/") + "/"
		for path := range s.files(rev) {
			if rest, ok := strings.CutPrefix(path, prefix); ok {
				name, _, _ := strings.Cut(rest, "/")
				found[prefix+name], _ = s.stat(prefix+name, rev)
			}
		}
	}
	if !strings.HasPrefix(req.Glob, "/ctl/") { // package client itself lists files below /ctl
		n.Valued = req.Values
	}
	for _, f := range found {
		if f.Path <= req.After && req.After != "" {
			continue
		}
		if !req.Values {
			f.Value = nil
		}
		res.Files = append(res.Files, f)
	}
	slices.SortFunc(res.Files, func(a, b *doozerpb.File) int { return strings.Compare(a.Path, b.Path) })
	return res, nil
}

func (n *Node) status() *doozerpb.StatusResponse {
	clock := int64(0)
	if !n.Clock.IsZero() {
		clock = n.Clock.UnixNano()
	}
	return &doozerpb.StatusResponse{
		Clock:  clock,
		Header: n.Store.header(n), Name: "n1", Role: doozerpb.StatusResponse_LEADER, Term: 3, OldestRev: n.Store.oldest,
		DbSize: 3 << 20, LogSize: 64 << 20, Version: "v1.2.3", Members: n.Members,
	}
}

func (n *Node) Do(stream doozerpb.Doozer_DoServer) error {
	for {
		req, err := stream.Recv()
		if err != nil {
			return err
		}
		res := &doozerpb.DoResponse{}
		for _, r := range req.Requests {
			if n.Cut && r.GetSelf() == nil && !r.GetGet().GetLocal() && !r.GetList().GetLocal() {
				if err := sleep.For(stream.Context(), time.Duration(r.TimeoutMs)*time.Millisecond); err != nil {
					return err
				}
				res.Responses = append(res.Responses, &doozerpb.Response{Tag: r.Tag, Result: &doozerpb.Response_Error{Error: noQuorum()}})
				continue
			}
			// A request for a rev in the future never gets a response.
			if get := r.GetGet(); get == nil || get.Rev < farRev {
				res.Responses = append(res.Responses, n.serve(r))
			}
		}
		n.Store.Mu.Lock()
		res.Header = n.Store.header(n)
		n.Store.Mu.Unlock()
		if err := stream.Send(res); err != nil {
			return err
		}
	}
}

func (n *Node) Self(context.Context, *doozerpb.SelfRequest) (*doozerpb.SelfResponse, error) {
	res := n.serve(&doozerpb.Request{Op: &doozerpb.Request_Self{}}).GetSelf()
	n.Store.Mu.Lock()
	defer n.Store.Mu.Unlock()
	res.Header = n.Store.header(n)
	return res, nil
}

func (n *Node) Status(context.Context, *doozerpb.StatusRequest) (*doozerpb.StatusResponse, error) {
	n.Store.Mu.Lock()
	defer n.Store.Mu.Unlock()
	return n.status(), nil
}

func (n *Node) List(req *doozerpb.ListRequest, stream doozerpb.Doozer_ListServer) error {
	n.Store.Mu.Lock()
	res, err := n.list(req)
	n.Store.Mu.Unlock()
	if err != nil {
		return fail(err)
	}
	return stream.Send(res)
}

// noQuorum returns the error of a node without a majority.
func noQuorum() *doozerpb.Error {
	return &doozerpb.Error{Code: doozerpb.Code_NO_QUORUM, Message: "no leader"}
}

func (n *Node) Log(req *doozerpb.LogRequest, stream doozerpb.Doozer_LogServer) error {
	if n.Cut {
		<-stream.Context().Done()
		return stream.Context().Err()
	}
	n.Store.Mu.Lock()
	res := &doozerpb.LogResponse{Header: n.Store.header(n), Oldest: n.Store.oldest}
	match := matching(req.Glob)
	for _, ev := range n.Store.events {
		if match.MatchString(ev.Path) && ev.Rev >= req.From && (req.To == 0 || ev.Rev <= req.To) {
			if req.NoValues {
				ev = proto.CloneOf(ev)
				ev.Value = nil
			}
			res.Events = append(res.Events, ev)
		}
	}
	n.Valued = !req.NoValues
	n.Store.Mu.Unlock()
	if limit := int(req.Limit); limit > 0 && len(res.Events) > limit {
		res.Events = res.Events[len(res.Events)-limit:]
	}
	return stream.Send(res)
}

// Watches serves several watches on one stream. Each works like Watch.
func (n *Node) Watches(stream doozerpb.Doozer_WatchesServer) error {
	return watches.Serve(stream, func() *doozerpb.Header {
		n.Store.Mu.Lock()
		defer n.Store.Mu.Unlock()
		return n.Store.header(n)
	}, n.Watch)
}

// Watch sends a progress mark or a snapshot, followed by changes as they happen. If
// the history no longer has all changes, it resyncs.
func (n *Node) Watch(req *doozerpb.WatchRequest, stream doozerpb.Doozer_WatchServer) error {
	match := matching(req.Glob)
	n.Store.Mu.Lock()
	header, done := n.Store.header(n), n.Store.rev
	n.Store.Mu.Unlock()
	if req.From != 0 {
		done = req.From - 1
	}
	var err error
	if req.Snapshot {
		done, err = n.snapshot(match, stream)
	} else {
		err = stream.Send(&doozerpb.WatchResponse{Header: header, Kind: doozerpb.WatchResponse_PROGRESS, Rev: done})
	}
	for err == nil {
		n.Store.Mu.Lock()
		changed, oldest := n.Store.changed, n.Store.oldest
		res := &doozerpb.WatchResponse{Header: n.Store.header(n), Kind: doozerpb.WatchResponse_EVENTS, Rev: n.Store.rev}
		for _, ev := range n.Store.events {
			if ev.Rev > done && match.MatchString(ev.Path) {
				res.Events = append(res.Events, ev)
			}
		}
		n.Store.Mu.Unlock()
		if done < oldest {
			res.Kind, res.Rev, res.Events = doozerpb.WatchResponse_RESYNC, oldest, nil
			if err = stream.Send(res); err == nil {
				done, err = n.snapshot(match, stream)
			}
			continue
		}
		done = max(done, res.Rev)
		if len(res.Events) > 0 {
			err = stream.Send(res)
		}
		select {
		case <-changed:
		case <-stream.Context().Done():
			return nil
		}
	}
	return err
}

// snapshot sends the current files, and returns their rev.
func (n *Node) snapshot(match *regexp.Regexp, stream doozerpb.Doozer_WatchServer) (rev int64, err error) {
	n.Store.Mu.Lock()
	header, rev, files := n.Store.header(n), n.Store.rev, n.Store.files(0)
	n.Store.Mu.Unlock()
	var events []*doozerpb.Event
	for path, f := range files {
		if match.MatchString(path) {
			events = append(events, &doozerpb.Event{Path: path, Value: f.Value, Rev: f.Rev, Time: f.Time, Author: f.Author, Message: f.Message})
		}
	}
	slices.SortFunc(events, func(a, b *doozerpb.Event) int { return strings.Compare(a.Path, b.Path) })
	if err := stream.Send(&doozerpb.WatchResponse{Header: header, Kind: doozerpb.WatchResponse_SNAPSHOT, Rev: rev, Events: events}); err != nil {
		return 0, err
	}
	return rev, stream.Send(&doozerpb.WatchResponse{Header: header, Kind: doozerpb.WatchResponse_SNAPSHOT_END, Rev: rev})
}

// Write writes a file.
func (n *Node) Write(t *testing.T, path, value string) { t.Helper(); n.write(t, false, path, value) }

// WriteLost writes a file several times, without keeping the history.
func (n *Node) WriteLost(t *testing.T, path string, values ...string) {
	t.Helper()
	n.write(t, true, path, values...)
}

func (n *Node) write(t *testing.T, lost bool, path string, values ...string) {
	t.Helper()
	n.Store.Mu.Lock()
	defer n.Store.Mu.Unlock()
	for _, value := range values {
		if _, err := n.txn(&doozerpb.TxnRequest{Ops: []*doozerpb.Op{{Path: path, Value: []byte(value)}}}); err != nil {
			t.Fatal(err)
		}
	}
	if lost {
		n.Store.oldest = n.Store.rev
	}
}
