package lock

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/client/runslot"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/sys/backoff"
)

func TestRunBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const s = time.Second
		p := resettingBackoff{backoff.Backoff{Min: s, Max: 6 * s}}
		for i, tt := range []struct{ ran, most time.Duration }{
			{0, s}, {0, 2 * s}, {6 * s, 4 * s}, {0, 6 * s}, {0, 6 * s}, {6*s + 1, s}, {0, 2 * s}, {0, 4 * s},
		} {
			got := p.after(tt.ran)
			if got < tt.most/2 || got > tt.most {
				t.Errorf("%d: %v, want %v to %v", i, got, tt.most/2, tt.most)
			}
			time.Sleep(got)
		}
	})
}

func TestRunPickSlot(t *testing.T) {
	slots := func(entries string) (list []runslot.Slot) { // for example "1a 3b"
		for s := range strings.FieldsSeq(entries) {
			list = append(list, runslot.Slot{Number: int(s[0] - '0'), Rev: 1, Entry: strings.Trim(s[1:], "-")})
		}
		return list
	}
	tests := []struct {
		slots   string
		present string
		last    int
		want    int
		rev     int64
	}{
		{"", "", 0, 1, 0},
		{"", "", 3, 3, 0},
		{"1a 2b", "a b", 0, 3, 0},
		{"1a 2b", "b", 0, 1, 1},
		{"1a 2b", "a", 0, 2, 1},
		{"1a 2b", "a", 1, 2, 1},
		{"1a 2b", "", 2, 2, 1},
		{"2b", "b", 2, 1, 0},
		{"1- 2b", "b", 0, 1, 1},
	}
	for _, tt := range tests {
		present := map[string]bool{}
		for e := range strings.FieldsSeq(tt.present) {
			present[e] = true
		}
		got := pickSlot(slots(tt.slots), present, tt.last)
		if got.Number != tt.want || got.Rev != tt.rev {
			t.Errorf("%+v: slot %d, rev %d", tt, got.Number, got.Rev)
		}
	}
}

// runBubble creates holders and waiters of a queue of run.
type runBubble struct {
	t  *testing.T
	st *fakestore.Store
}

// join opens a session with its own client.
func (b *runBubble) join() (*session.Session, *fakestore.Client) {
	b.t.Helper()
	p := sessiontest.Start(b.t, b.st, session.Who("me"))
	return p.Session, p.Client
}

func (b *runBubble) enter(s *session.Session, count int) *lockqueue.Grant {
	b.t.Helper()
	p, err := lockqueue.Enter(b.t.Context(), s, lockqueue.Spec{Name: "web", Mode: runslot.Mode, Limit: count})
	if err != nil {
		b.t.Fatal(err)
	}
	return p
}

// Each holder gets its own slot, even if all claim one at the same time and
// responses are lost. When a holder leaves, its slot becomes free. If it returns,
// it gets the same slot again.
func TestRunClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &runBubble{t, fakestore.New()}
		const n = 5
		type taken struct {
			s *session.Session
			p *lockqueue.Grant
			runslot.Slot
		}
		got := make(chan taken, n)
		for i := range n {
			s, c := b.join()
			p := b.enter(s, n)
			faults := [][]fakestore.Fault{
				{},
				{fakestore.LoseReply},
				{fakestore.Late},
				{fakestore.LoseRequest, fakestore.LoseReply},
				{fakestore.Late, fakestore.Late},
			}[i]
			c.Fault(func(op, path string) fakestore.Fault {
				if op != "txn" || !strings.Contains(path, "/val/") || len(faults) == 0 {
					return fakestore.None
				}
				f := faults[0]
				faults = faults[1:]
				return f
			})
			go func() {
				slot, err := claim(t.Context(), c, "web", p, 0)
				if err != nil {
					t.Error(err)
				}
				got <- taken{s, p, slot}
			}()
		}
		have := map[int]taken{}
		for range n {
			h := <-got
			if _, twice := have[h.Number]; twice || h.Number > n {
				t.Errorf("slot %d has two holders or is out of range", h.Number)
			}
			have[h.Number] = h
		}
		for number, h := range have {
			slots, err := runslot.Read(t.Context(), b.st.Client(), "web")
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(fmt.Sprint(slots), h.p.Path()) {
				t.Errorf("slot %d does not name %s: %v", number, h.p.Path(), slots)
			}
		}
		for number, h := range have {
			if err := h.p.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			p := b.enter(h.s, n)
			if slot, err := claim(t.Context(), h.s.Store(), "web", p, number); err != nil || slot.Number != number {
				t.Errorf("returned to slot %d, want %d: %v", slot.Number, number, err)
			}
			if _, err := claim(t.Context(), h.s.Store(), "web", h.p, 0); !errors.Is(err, lockqueue.ErrReleased) {
				t.Errorf("after the release: %v", err)
			}
		}
	})
}

// TestRunRows checks how --list shows holders, standbys and dead machines.
func TestRunRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &runBubble{t, fakestore.New()}
		first, c := b.join()
		p := b.enter(first, 2)
		slot, err := claim(t.Context(), c, "web", p, 2)
		if err != nil {
			t.Fatal(err)
		}
		status := 3
		slot.State = runslot.Running
		slot.Pid = 77
		slot.Host = "alpha"
		slot.Restarts = 5
		slot.Exit = &status
		b.st.Set(runslot.Path("web", 2), string(slot.Encode()))
		second, _ := b.join()
		b.enter(second, 2)
		b.st.Set("/lock/web/e/0123456789abcdef0123456789abcdef-1", `{"v":1}`)
		third, _ := b.join()
		gen, err := (*liveness.Session)(third).Generation(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		b.st.Set("/lock/web/e/"+gen.ID()+"-1", `{"v":1,"why":"tests"}`)
		m, err := inspect.At(t.Context(), withoutRights{c}, 0, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		runs, err := m.Runs(t.Context(), "web")
		if err != nil || len(runs) != 1 {
			t.Fatal(runs, err)
		}
		var text strings.Builder
		for _, r := range runs[0].Rows {
			cells := runCells(&cli.Env{}, &r)
			fmt.Fprintln(&text, append(cells[:5:5], cells[6], cells[7], cells[9]))
		}
		want := "[web 1 free - - 0 - -]\n[web 2 running alpha 77 5 3 me]\n[web - standby - - 0 - me]\n[web - dead - - 0 - -]\n[web - standby - - 0 - me]\n"
		if text.String() != want {
			t.Errorf("got\n%swant\n%s", &text, want)
		}
	})
}

// A new count applies to places that are requested later.
func TestRunRecount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &runBubble{t, fakestore.New()}
		if err := lockqueue.SetLimit(t.Context(), b.st.Client(), "web", runslot.Mode, 3); !errors.Is(err, client.ErrNotExist) {
			t.Error(err)
		}
		s, c := b.join()
		b.enter(s, 1)
		if err := lockqueue.SetLimit(t.Context(), c, "web", "mutex", 3); !errors.Is(err, lockqueue.ErrConf) {
			t.Error(err)
		}
		if err := lockqueue.SetLimit(t.Context(), c, "web", runslot.Mode, 3); err != nil {
			t.Fatal(err)
		}
		if conf, err := lockqueue.ReadConf(t.Context(), c, "web"); err != nil || conf.Limit != 3 || conf.Mode != runslot.Mode {
			t.Error(conf, err)
		}
		if _, err := lockqueue.Enter(t.Context(), s, lockqueue.Spec{Name: "web", Mode: runslot.Mode, Limit: 1}); !errors.Is(err, lockqueue.ErrConf) {
			t.Error(err)
		}
		b.enter(s, 3)
		b.enter(s, 3)
		for _, limit := range []int{0, lockqueue.MaxLimit + 1} {
			if err := lockqueue.SetLimit(t.Context(), c, "web", runslot.Mode, limit); !errors.Is(err, lockqueue.ErrBadLimit) {
				t.Error(limit, err)
			}
		}
	})
}

// withoutRights is an inspect.Store for the reads that don't ask for the caller's rights.
type withoutRights struct{ *fakestore.Client }

func (withoutRights) Rights(context.Context) (*client.Rights, error) { return nil, client.ErrDenied }
