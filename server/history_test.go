package server

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// pastPaths are the files of TestExactPast. /a/x is a file or a directory.
var pastPaths = []string{"/a/x", "/a/x/1", "/a/y", "/b/x", "/b/y", "/hot", "/setting"}

// historyModel has a node, and a model of it that forgets nothing.
type historyModel struct {
	*testing.T
	*node
	db      *client.Client
	files   []map[string]string // values by rev and path; each value names its rev
	changes []*doozerpb.Event
	kept    int // reads before the oldest rev that succeeded
}

// TestExactPast lets several authors write at random, while one of them fills a small
// history. Everything that depends on the past must equal the model, or be refused.
// From the oldest rev on, nothing may be refused.
func TestExactPast(t *testing.T) {
	kept := 0
	for i := range need.Size[uint64](1, 6) {
		seed := need.Seed() + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 48))
			p := newPast(t)
			for range need.Size(2, 4) {
				for range 45 {
					p.write(r)
				}
				oldest := p.machine.Oldest()
				for rev := int64(1); rev <= p.rev(); rev++ {
					p.checkFiles(rev, oldest)
					p.checkLists(rev, oldest)
					p.checkWalk(rev, oldest)
					p.checkLog(rev, oldest)
					p.checkWatch(rev, oldest)
				}
				p.checkThinnedLog()
				p.checkBackup(oldest)
			}
			kept += p.kept
		})
	}
	if kept == 0 {
		t.Error("no history was thinned")
	}
}

func newPast(t *testing.T) *historyModel {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &historyModel{T: t, node: startOn(t, quota.Limits{}, lis), files: []map[string]string{{}}}
	p.configure(t, store.Config{History: 40, Reserve: 25, ClusterID: [16]byte{1}, Epoch: 1})
	if p.db, err = client.Open(testContext(t), lis.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.db.Close() })
	return p
}

func (p *historyModel) rev() int64 { return int64(len(p.files) - 1) }

// write tries a random write. The busy author also changes the files of the others.
func (p *historyModel) write(r *rand.Rand) {
	c := store.Command{Kind: store.Write, Author: "busy"}
	paths := []string{"/hot"}
	switch n := r.IntN(20); {
	case n < 2:
		c.Author = []string{"ann", "bob"}[n]
		paths = pastPaths
	case n < 6:
		paths = pastPaths
	case n < 10:
		paths = []string{"/a/x", "/a/x/1"}
	}
	rev := p.rev() + 1
	for _, i := range r.Perm(len(paths))[:min(len(paths), 1+r.IntN(8)/7)] {
		op := store.Op{Path: paths[i], Del: paths[i] != "/hot" && r.IntN(2) == 0}
		if !op.Del {
			op.Value = fmt.Append(nil, rev)
		}
		c.Ops = append(c.Ops, op)
	}
	if p.apply(p.T, c).Err != nil {
		return
	}
	files := maps.Clone(p.files[rev-1])
	for _, op := range c.Ops {
		files[op.Path] = string(op.Value)
		if op.Del {
			delete(files, op.Path)
		}
		p.changes = append(p.changes, &doozerpb.Event{Rev: rev, Path: op.Path, Value: op.Value})
	}
	p.files = append(p.files, files)
}

// check compares the result of a read with the model. Only a read before oldest may be
// refused.
func (p *historyModel) check(what string, rev, oldest int64, got, want any, err error) {
	p.Helper()
	if code, e := codeOf(err); err != nil && code == doozerpb.Code_TOO_LATE {
		if rev >= oldest || e.Rev != oldest {
			p.Fatalf("%s at rev %d, with the oldest rev %d: %v", what, rev, oldest, err)
		}
		return
	} else if err != nil {
		got = code
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		p.Fatalf("%s at rev %d, with the oldest rev %d: got %v, want %v", what, rev, oldest, got, want)
	}
	if rev < oldest {
		p.kept++
	}
}

// entries returns the paths in a directory of the model.
func (p *historyModel) entries(dir string, rev int64) (list []string) {
	prefix := strings.TrimSuffix(dir, "/") + "/"
	for path := range p.files[rev] {
		if rest, ok := strings.CutPrefix(path, prefix); ok {
			name, _, _ := strings.Cut(rest, "/")
			list = append(list, prefix+name)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

func (p *historyModel) checkFiles(rev, oldest int64) {
	for _, path := range pastPaths {
		var value, size any = doozerpb.Code_NOENT, doozerpb.Code_NOENT
		if v, ok := p.files[rev][path]; ok {
			value = v
			size = len(v)
		} else if n := len(p.entries(path, rev)); n > 0 {
			value, size = doozerpb.Code_ISDIR, n
		}
		get, err := p.client.Get(p.Context(), &doozerpb.GetRequest{Path: path, Rev: rev})
		p.check("get "+path, rev, oldest, string(get.GetFile().GetValue()), value, err)
		if _, e := codeOf(err); e.GetPresent() != nil {
			if at := e.Present.Rev; at >= rev || p.valueAt(path, at) != fmt.Sprint(at) {
				p.Fatalf("get %s at rev %d suggests rev %d", path, rev, at)
			}
		}
		stat, err := p.client.Stat(p.Context(), &doozerpb.StatRequest{Path: path, Rev: rev})
		p.check("stat "+path, rev, oldest, stat.GetFile().GetLen(), size, err)
	}
}

// valueAt returns the value of a file that must be readable at rev.
func (p *historyModel) valueAt(path string, rev int64) string {
	p.Helper()
	f, err := p.db.Get(p.Context(), path, client.AtRev(rev))
	if err != nil {
		p.Fatal(err)
	}
	return string(f.Value)
}

// receiveAll returns the messages of a stream.
func receiveAll[T any](stream grpc.ServerStreamingClient[T], err error) (all []*T, _ error) {
	for err == nil {
		var m *T
		if m, err = stream.Recv(); err == nil {
			all = append(all, m)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return all, err
}

func (p *historyModel) checkLists(rev, oldest int64) {
	pages, err := receiveAll(p.client.List(p.Context(), &doozerpb.ListRequest{Dir: "/", Rev: rev}))
	var paths []string
	for _, page := range pages {
		for _, f := range page.Files {
			paths = append(paths, f.Path)
		}
	}
	p.check("list /", rev, oldest, paths, p.entries("/", rev), err)

	for _, glob := range []string{"/**", "/a/**", "/a/x", "/hot"} {
		pages, err := receiveAll(p.client.List(p.Context(), &doozerpb.ListRequest{Glob: glob, Rev: rev, Values: true}))
		got, want := map[string]string{}, maps.Clone(p.files[rev])
		for _, page := range pages {
			for _, f := range page.Files {
				got[f.Path] = string(f.Value)
			}
		}
		g, _ := store.CompileGlob(glob)
		maps.DeleteFunc(want, func(path, _ string) bool { return !g.Match(path) })
		p.check("find "+glob, rev, oldest, got, want, err)
	}
}

// checkWalk reads files with the Go client, as diff, revert and dump do.
func (p *historyModel) checkWalk(rev, oldest int64) {
	for _, glob := range []string{"/a", "/a/**", "/setting", "/setting/**"} {
		got, want := map[string]string{}, maps.Clone(p.files[rev])
		var failed error
		for f, err := range p.db.Walk(p.Context(), glob, client.AtRev(rev)) {
			failed = err
			if err == nil {
				got[f.Path] = string(f.Value)
			}
		}
		if rev < oldest && errors.Is(failed, client.ErrTooLate) {
			continue
		}
		g, _ := store.CompileGlob(glob)
		maps.DeleteFunc(want, func(path, _ string) bool { return !g.Match(path) })
		p.check("walk "+glob, rev, oldest, got, want, failed)
	}
}

// changesAfter describes the events after rev.
func changesAfter(rev int64, events []*doozerpb.Event) (list []string) {
	for _, e := range events {
		if e.Rev > rev {
			list = append(list, fmt.Sprintf("%d:%s=%s", e.Rev, e.Path, e.Value))
		}
	}
	return list
}

// log returns the events of a log, and the oldest rev that it reports.
func (p *historyModel) log(req *doozerpb.LogRequest) (events []*doozerpb.Event, oldest int64, err error) {
	pages, err := receiveAll(p.client.Log(p.Context(), req))
	for _, page := range pages {
		events = append(events, page.Events...)
		oldest = page.Oldest
	}
	return events, oldest, err
}

func (p *historyModel) checkLog(rev, oldest int64) {
	events, _, err := p.log(&doozerpb.LogRequest{Glob: "/**", From: rev + 1})
	p.check("log", rev, oldest, changesAfter(0, events), changesAfter(rev, p.changes), err)

	// rev also serves as a limit, which may end within a transaction.
	want := changesAfter(oldest, p.changes)
	events, _, err = p.log(&doozerpb.LogRequest{Glob: "/**", Limit: uint32(rev)})
	p.check("log with a limit", oldest, oldest, changesAfter(0, events), want[max(0, len(want)-int(rev)):], err)
}

// checkThinnedLog checks that a log with the thinned part says where it is complete, and
// that each of its versions can be read.
func (p *historyModel) checkThinnedLog() {
	events, oldest, err := p.log(&doozerpb.LogRequest{Glob: "/**", Thinned: true})
	p.check("thinned log", oldest, oldest, changesAfter(oldest, events), changesAfter(oldest, p.changes), err)
	for _, e := range events {
		if e.Kind != doozerpb.Event_DEL && p.valueAt(e.Path, e.Rev) != p.files[e.Rev][e.Path] {
			p.Fatalf("%s at rev %d differs from the model", e.Path, e.Rev)
		}
	}
}

// checkWatch checks that a watch delivers all changes after rev, or says that it can't.
func (p *historyModel) checkWatch(rev, oldest int64) {
	want := changesAfter(rev, p.changes)
	for _, noResync := range []bool{false, true} {
		ctx, cancel := context.WithCancel(testContext(p.T))
		stream, err := p.client.Watch(ctx, &doozerpb.WatchRequest{Glob: "/**", From: rev + 1, NoResync: noResync})
		var m *doozerpb.WatchResponse
		var events []*doozerpb.Event
		for err == nil && m.GetRev() < p.rev() {
			m, err = stream.Recv()
			events = append(events, m.GetEvents()...)
		}
		cancel()
		if resynced := m.GetKind() == doozerpb.WatchResponse_RESYNC; !resynced || noResync || rev >= oldest {
			p.check("watch", rev, oldest, changesAfter(0, events), want, err)
		}
	}
}

// checkBackup verifies a backup, and restores it to every rev, with and without the
// busy author's file. A restored store must have the files of the model, and load again.
func (p *historyModel) checkBackup(oldest int64) {
	b, err := fetchBackup(p.Context(), p.conn)
	if err == nil {
		_, _, err = loadBytes(b)
	}
	if err != nil {
		p.Fatal(err)
	}
	for rev := int64(1); rev <= p.rev(); rev++ {
		for _, omitted := range []string{"", "/hot"} {
			how := &store.Restore{Rev: rev, Omit: func(path string) bool { return path == omitted }}
			_, st, err := state.LoadBackup(bufio.NewReader(bytes.NewReader(b)), how)
			if _, refused := errors.AsType[*store.ReachError](err); refused && rev < oldest {
				continue
			} else if err != nil {
				p.Fatalf("restore to rev %d: %v", rev, err)
			}
			got, want := map[string]string{}, maps.Clone(p.files[rev])
			st.Each("/**", func(e *store.Event) { got[e.Path()] = string(e.Value()) })
			delete(want, omitted)
			first := store.Command{Kind: store.Write, Ops: []store.Op{{Path: "/restored"}}}
			st.Apply(st.Index(), st.Time(), first.Append(nil))
			if _, err = state.LoadRecords(nil, st.Index(), st.Snapshot); err != nil {
				p.Fatalf("the store that was restored to rev %d without %q: %v", rev, omitted, err)
			}
			p.check("restore", rev, oldest, got, want, nil)
		}
	}
}
