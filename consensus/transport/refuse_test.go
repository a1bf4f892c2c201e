package transport

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/sys/repeatlog"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/proto/peerpb"
)

// refusalRecorder is a recorder that also sends the first refusal of its node to a
// channel.
type refusalRecorder struct {
	*recorder
	got chan error
}

func (r refusalRecorder) Refused(id uint64, reason error) {
	select {
	case r.got <- reason:
	default:
	}
	r.recorder.Refused(id, reason)
}

// TestReconsider checks that a peer that is refused while connected receives the
// reason after its next message.
func TestReconsider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refuse atomic.Bool
		got := make(chan error, 1)
		ns := nodes(t, 2, func(c *Config) {
			c.RunHistory = func() *peerpb.Past { return &peerpb.Past{Run: c.ID, Runs: []uint64{c.ID}, Founded: true} }
			if c.ID == 2 {
				c.Handler = refusalRecorder{c.Handler.(*recorder), got}
				return
			}
			c.Authorize = func(*peerpb.Hello, credentials.AuthInfo) error {
				if refuse.Load() {
					return fmt.Errorf("an old copy: %w", &MissingRunError{Number: 7, ID: 9})
				}
				return nil
			}
		})
		if p, _ := ns[0].Peer(2); p.RunHistory.GetRun() != 2 || ns[0].Incoming(2).GetPast().GetRun() != 2 {
			t.Errorf("node 1 knows %v of node 2", p)
		}
		refuse.Store(true)
		ns[0].Reauthorize()
		ns[1].Send([]*raftpb.Message{message(raftpb.MsgApp, 2, 1, 1, 1)})
		var e *RefusedError
		if err := <-got; !errors.As(err, &e) {
			t.Fatal(err)
		}
		if e.Reason != "an old copy: its data directory has no record of run 7" || string(e.By.GetIncarnation()) != "inc1" ||
			string(e.By.GetClusterId()) != "cluster" || !e.By.GetFounded() || e.By.GetRun() != 7 || e.By.GetRunId() != 9 {
			t.Errorf("%q by %v", e.Reason, e.By)
		}
		if len(ns[0].received()) != 0 {
			t.Error("received a message from a refused peer")
		}
	})
}

// TestLeftBehind checks that a caller with data from before a restore of its
// cluster is refused, whatever its id.
func TestLeftBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := nodes(t, 1, func(c *Config) { c.Epoch = func() uint64 { return 500 } })[0]
		for _, row := range []struct {
			name    string
			epoch   uint64
			cluster string
			want    codes.Code
		}{
			{"the same epoch", 500, "cluster", codes.NotFound},
			{"an unknown epoch", 0, "cluster", codes.NotFound},
			{"a later epoch", 501, "cluster", codes.NotFound},
			{"an earlier epoch", 499, "cluster", codes.FailedPrecondition},
			{"an earlier epoch of another cluster", 499, "another", codes.NotFound},
		} {
			_, err := n.authenticate(t.Context(), &peerpb.Hello{
				From:      3,
				To:        2,
				Protocol:  Protocol,
				Name:      "c",
				ClusterId: []byte(row.cluster),
				Epoch:     row.epoch,
			})
			if status.Code(err) != row.want {
				t.Errorf("%s: %v, want %v", row.name, err, row.want)
			}
			if row.want == codes.FailedPrecondition && refusedError(err).By.GetEpoch() != 500 {
				t.Errorf("%s: wrong epoch in the refusal: %v", row.name, refusedError(err).By)
			}
		}
	})
}

// TestRefusalsInTheLog checks that equal refusals share a line, and different ones
// don't.
func TestRefusalsInTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log output.Buffer
		n := nodes(t, 1, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })[0]
		for range 21 {
			_ = n.refusal(&peerpb.Hello{From: 3, Name: "c"}, errors.New("no key"))
			_ = n.refusal(&peerpb.Hello{From: 3, Name: "c"}, errors.New("lost data"))
			_ = n.refusal(&peerpb.Hello{From: 2, Name: "b"}, errors.New("no key"))
		}
		synctest.Sleep(repeatlog.Interval + time.Second)
		if got := log.String(); strings.Count(got, "peer refused") != 6 || strings.Count(got, "times=20") != 3 {
			t.Errorf("logged:\n%s", got)
		}
	})
}
