package restore

import (
	"fmt"
	"maps"
	"testing"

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
	const job = `{"v":1,"tries":2}` + "\nto: ann\n"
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
	set("/queue/mail/ready/1000-4-D", "same id")
	set("/queue/mail/ready/1000-6-F", `{"v":1}  `+"\nx")
	got := fixLiveState(st, "a")
	want := map[string]int64{"small": 1000004, "blocks": 2004000001, "full": 9223372036854775807}
	if got.Buried != 5 || !maps.Equal(got.Sequences, want) {
		t.Errorf("%+v", got)
	}
	const buried = `{"reason":"the store was restored; the job may be done","tries":2,"v":1}` + "\nto: ann\n"
	files := map[string]string{
		"/sequence/notes": "by hand", "/queue/settings": "x", "/queue/mail/buried/note": "no header", "/queue/mail/buried/1000-4-D": job,
		"/queue/mail/buried/1000-1-A": buried, "/queue/mail/buried/1000-2-B": buried, "/queue/mail/buried/1000-3-C": buried,
		"/queue/odd/buried": "a file", "/queue/odd/ready/1000-5-E": job, "/queue/mail/ready/1000-4-D": "same id",
		"/queue/mail/buried/1000-6-F": `{"reason":"the store was restored; the job may be done","v":1}  ` + "\nx",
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
