package restore

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/store"
)

func TestFixLiveState(t *testing.T) {
	st := store.New()
	set := func(path, value string) {
		t.Helper()
		cmd := store.Command{Kind: store.Write, Ops: []store.Op{{Path: path, Value: []byte(value)}}}
		if res, _ := st.Apply(st.Index()+1, 1, cmd.Append(nil)); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	const session = "0123456789abcdef0123456789abcdef"
	const job = `{"v":1,"tries":2,"ttr_ms":1000}` + "\nto: ann\n"
	set("/sequence/small", "4")
	set("/sequence/blocks", "2000001")
	set("/sequence/blocks", "4000001")
	set("/sequence/full", "9223372036854775807")
	set("/sequence/notes", "by hand")
	set("/queue/mail/ready/1000-1-A", job)
	set("/queue/mail/delayed/1000-2-B", job)
	set("/queue/mail/reserved/"+session+"-1-1000-3-C", job)
	set("/queue/mail/buried/1000-4-D", job)
	set("/queue/mail/ready/note", "no header")
	set("/queue/settings", "x")
	set("/queue/odd/buried", "a file")
	set("/queue/odd/ready/1000-5-E", job)
	set("/queue/mail/ready/1000-4-D", job+"same id")
	set("/queue/mail/ready/1000-6-F", `{"v":1,"tries":0,"ttr_ms":1000}  `+"\nx")
	got := fixLiveState(st, "a")
	want := map[string]int64{"small": 1000004, "blocks": 2004000001, "full": 9223372036854775807}
	if got.Buried != 4 || !maps.Equal(got.Sequences, want) {
		t.Errorf("%+v", got)
	}
	const buried = `{"v":1,"tries":2,"ttr_ms":1000,"reason":"the store was restored; the job may be done"}` + "\nto: ann\n"
	files := map[string]string{
		"/sequence/notes": "by hand", "/queue/settings": "x", "/queue/mail/ready/note": "no header", "/queue/mail/buried/1000-4-D": job,
		"/queue/mail/buried/1000-1-A": buried, "/queue/mail/buried/1000-2-B": buried, "/queue/mail/buried/1000-3-C": buried,
		"/queue/odd/buried": "a file", "/queue/odd/ready/1000-5-E": job, "/queue/mail/ready/1000-4-D": job + "same id",
		"/queue/mail/buried/1000-6-F": `{"v":1,"tries":0,"ttr_ms":1000,"reason":"the store was restored; the job may be done"}  ` + "\nx",
	}
	for name, next := range want {
		files["/sequence/"+name] = fmt.Sprint(next)
	}
	st.Each("/**", func(e *store.Event) {
		if files[e.Path()] != string(e.Value()) {
			t.Errorf("%s contains %q, want %q", e.Path(), e.Value(), files[e.Path()])
		}
		delete(files, e.Path())
	})
	if len(files) > 0 {
		t.Errorf("missing: %v", files)
	}
}

// TestRaiseEtcdKeys checks that a key that was updated stays older than the next
// key, and younger than the previous one.
func TestRaiseEtcdKeys(t *testing.T) {
	old := store.New()
	for _, m := range []etcdfile.Meta{
		{Key: []byte("a"), Version: 1},
		{Key: []byte("b"), Version: 1},
		{Key: []byte("c"), Version: 1},
		{Key: []byte("b"), Version: 2, Created: 2},
	} {
		applyWrite(old, "a", etcdfile.Message("ann", m), store.Op{Path: etcdfile.Path(m.Key), Value: m.Key})
	}
	l := store.NewRestorer(store.Restore{Now: time.Now().UnixNano()})
	if err := old.Snapshot(l.Add); err != nil {
		t.Fatal(err)
	}
	st, err := l.Finish(1)
	if err != nil {
		t.Fatal(err)
	}
	fixEtcdKeys(st, "a")
	var got []string
	st.Each("/etcd/**", func(e *store.Event) {
		m := etcdfile.MetaOf(etcdfile.Key(e.Path()), e.Message(), e.Rev)
		got = append(got, fmt.Sprintf("%s v%d c%d l%d", e.Value(), m.Version, m.Created-st.Raised(), m.Lease))
	})
	if want := []string{"a v1 c1 l0", "b v2 c2 l0", "c v1 c3 l0"}; !slices.Equal(got, want) || st.Raised() == 0 {
		t.Errorf("got %q, want %q", got, want)
	}
	if e, err := st.Get(etcdfile.Compacted, 0); err != nil || string(e.Value()) != fmt.Sprint(st.Rev()-1) {
		t.Errorf("the versions before the restore are not compacted: %v", err)
	}
}
