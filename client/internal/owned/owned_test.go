package owned

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

const ttl = sessiontest.TTL

// record is the value of an instance.
const record = `{"v":1,"addr":"h:80"}`

// A file exists as long as its session, whatever happens to the requests.
func TestCreate(t *testing.T) {
	for fault := fakestore.None; fault <= fakestore.Late; fault++ {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			p := sessiontest.Start(t, st)
			p.Client.Fault(func(op, path string) fakestore.Fault {
				if op == "txn" && SessionOf(path) != "" {
					return fault
				}
				return fakestore.None
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			f, err := Create(ctx, p.Session, Services+"/x", nil)
			if (err == nil) != (fault == fakestore.None) {
				t.Error(err)
			}
			p.Client.Fault(nil)
			synctest.Sleep(ttl)
			n := len(st.Files(Services + "/**"))
			if err != nil && n != 0 || err == nil && (n != 1 || SessionOf(f.Path) != p.ID()) {
				t.Errorf("fault %d: %v, %d files", fault, err, n)
			}
			p.Close()
			if left := st.Files("/**"); len(left) > 0 {
				t.Errorf("fault %d: remaining: %v", fault, left)
			}
			if _, err := Create(t.Context(), p.Session, Services+"/x", nil); !errors.Is(err, session.ErrClosed) {
				t.Error(err)
			}
		})
	}
}

// Any session that owns files also deletes the files of crashed programs, but not
// all at once. Files that were created by hand remain.
func TestSweep(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		for i := range 6 {
			st.Set(fmt.Sprintf("%s/x/%032x-1", Services, i), record)
		}
		st.Set(fmt.Sprintf("%s/y/%032x-1", Barriers, 1), `{"v":1,"count":2}`)
		st.Set(Services+"/x/by-hand", "")
		p := sessiontest.Start(t, st)
		if _, err := Create(t.Context(), p.Session, Services+"/z", []byte(record)); err != nil {
			t.Fatal(err)
		}
		if err := DeleteOrphans(t.Context(), p.Client); err != nil {
			t.Fatal(err)
		}
		if n := len(st.Files(Services + "/x/*")); n != 5 { // a third of six files is deleted, and the live session's file remains
			t.Error(n, "files after a sweep")
		}
		synctest.Sleep(10 * time.Minute)
		if n, m := len(st.Files(Services+"/x/*")), len(st.Files(Barriers+"/**")); n != 1 || m != 0 {
			t.Error(n, m, "files after all sweeps")
		}
		if len(st.Files(Services+"/z/*")) != 1 {
			t.Error("the file of a living session is gone")
		}
	})
}

// The name of a user's file may begin with 32 hex digits too, such as the ID of a machine.
func TestUserFilesRemain(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		for _, dir := range []string{Services, Barriers, FlagReports} {
			st.Set(fmt.Sprintf("%s/x/%032x-8080", dir, 1), "10.0.0.1")
		}
		c := st.Client()
		if err := DeleteOrphans(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if left := st.Files("/**"); len(left) != 3 {
			t.Fatalf("after a sweep: %v", left)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		NewReaper(c, func() string { return "" }, nil).Run(ctx, Services+"/x", nil)
		if left := st.Files("/**"); len(left) != 3 {
			t.Errorf("after a reaper: %v", left)
		}
	})
}

func TestCheckName(t *testing.T) {
	for name, ok := range map[string]bool{"a": true, "a b.c-1": true, "": false, "..": false, "a/b": false, "a*": false, "{": false} {
		if err := CheckName(name); (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
		if err := CheckLockName(name); (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{"e", "conf", "val"} {
		if CheckName(name) != nil || CheckLockName(name) == nil {
			t.Errorf("%q", name)
		}
	}
}
