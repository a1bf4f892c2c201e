package chores

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/client/session"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/keys"
)

// The routines of docs/ring.md, services.md, locks.md, http.md and etcd.md.

func replaceCache(s *site) func() {
	return s.replaceMember("hrw", func(old, next string) []string {
		return []string{"up " + next, "drain " + old}
	})
}

func replaceShard(s *site) func() {
	return s.replaceMember("slots", func(old, next string) []string {
		return []string{"take " + next, "drain " + old, "take " + next}
	})
}

// replaceMember replaces the member of a ring, while the application follows. handOver
// returns the actions between add and rm.
func (s *site) replaceMember(algo string, handOver func(old, next string) []string) func() {
	name, old := s.newName(), s.newName()
	s.doozer("ring %s new --algo %s", name, algo)
	s.doozer("ring %s add %s %[2]s.test:7", name, old)
	live, err := ring.Open(s.t.Context(), s.app, name, ring.Config{})
	s.must(err)
	s.afterRoutine(func() { live.Close() })
	return func() {
		next := s.newName()
		s.doozer("ring %s add %s %[2]s.test:7 --warm", name, next)
		for _, action := range handOver(old, next) {
			s.doozer("ring %s %s", name, action)
		}
		s.doozer("ring %s rm %s", name, old)
		s.await("the new ring", func() bool { return live.Ring().Node(old) == nil })
		s.equal(live.Ring().Owner("key").Name, next)
		old = next
	}
}

// launchFeature deploys a program with a new flag.
func launchFeature(s *site) {
	name := s.newName()
	program, err := flags.Open(s.t.Context(), s.app, "web", flags.Config{Snapshot: "flags"})
	s.must(err)
	defer program.Close()
	feature := program.Bool(name, false)
	synctest.Wait() // the program announces the flag in the background
	s.doozer("flag set %s on --wait web", name)
	s.equal(feature.Get(), true)
	s.doozer("flag rm %s", name)
}

// useQueue buries, kicks and completes a job.
func useQueue(s *site) {
	ctx := s.t.Context()
	name := s.newName()
	q, err := queue.Open(s.app, name)
	s.must(err)
	s.doozer("queue put %s letter", name)
	job, err := q.Reserve(ctx, s.session)
	s.must(err)
	s.must(job.Bury(ctx))
	s.doozer("queue kick %s --count 1", name)
	job, err = q.Reserve(ctx, s.session)
	s.must(err)
	s.must(job.Done(ctx))
	time.Sleep(time.Second)
}

func addAndRemoveCronJob(s *site) {
	name := s.newName()
	ctx, stop := context.WithCancel(s.t.Context())
	defer stop()
	runs := 0
	var machine sync.WaitGroup
	machine.Go(func() {
		_ = once.Every(ctx, s.session, name, time.Hour, func(context.Context, *once.Turn) error {
			runs++
			return nil
		})
	})
	time.Sleep(100 * time.Millisecond) // the first run takes no simulated time
	s.doozer("once --now %s", name)
	stop()
	machine.Wait()
	s.equal(runs, 2)
	s.doozer("del /once/%s", name)
}

func lockAndRegister(s *site) {
	name := s.newName()
	s.must(lock.Do(s.t.Context(), s.session, "order/"+name, func(ctx context.Context, _ *lock.Lock) error {
		m, err := registry.Join(ctx, s.session, name, registry.Instance{Addr: "web.test:7"})
		if err != nil {
			return err
		}
		return m.Leave(ctx)
	}))
}

// killProgram leaves the files of a dead program to the cluster's sweep.
func killProgram(s *site) {
	db := s.connect(appKey)
	victim, err := session.Open(s.t.Context(), db, session.Anonymous())
	s.must(err)
	defer victim.Close()
	_, err = lock.Acquire(s.t.Context(), victim, "order/"+s.newName())
	s.must(err)
	db.Close()
	time.Sleep(time.Second)
}

func keepAndBreakLock(s *site) {
	name := "reboot/" + s.newName()
	token := s.doozer("lock --keep %s", name)
	s.doozer("lock --break %s %s", token, name)
}

func useBarrierAndSequence(s *site) {
	name := s.newName()
	s.doozer("barrier --count 1 %s", name)
	s.doozer("sequence %s", name)
	s.doozer("del /sequence/%s", name)
}

func lockOverHTTP(s *site) func() {
	token := s.doozer("access add script --lock ** --token")
	n := s.newest()
	return func() {
		var got struct {
			Session string
			Held    bool
		}
		s.must(json.Unmarshal([]byte(s.request(n, token, "POST /v1/sessions", `{"ttl_ms": 5000}`)), &got))
		body := fmt.Sprintf(`{"session": %q}`, got.Session)
		s.must(json.Unmarshal([]byte(s.request(n, token, "PUT /v1/locks/"+s.newName(), body)), &got))
		s.equal(got.Held, true)
		s.request(n, token, "DELETE /v1/sessions/"+got.Session, "")
		time.Sleep(time.Second) // so that the first quarter outlasts the TTL
	}
}

func abandonLease(s *site) func() {
	k, err := keys.Open(appKey, s.log)
	s.must(err)
	conn, err := grpc.NewClient("passthrough:///"+s.newest().flags.Etcd, grpc.WithTransportCredentials(k.Dial()),
		grpc.WithContextDialer(s.clients.dial), grpc.WithStatsHandler(s.clients))
	s.must(err)
	s.afterRoutine(func() { conn.Close() })
	return func() {
		lease, err := pb.NewLeaseClient(conn).LeaseGrant(s.t.Context(), &pb.LeaseGrantRequest{TTL: 5})
		s.must(err)
		_, err = pb.NewKVClient(conn).Put(s.t.Context(), &pb.PutRequest{Key: []byte(s.newName()), Lease: lease.ID})
		s.must(err)
		time.Sleep(time.Second)
	}
}
