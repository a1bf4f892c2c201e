package election_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/server/access"
)

// A keyedProgram has a session, and a key file that begins with the identity "old".
type keyedProgram struct {
	*testing.T
	ctx     context.Context
	cluster *doozertest.Cluster
	admin   *client.Client
	keyFile string
	key     string // as in a rule
	s       *session.Session
}

func withKeyedProgram(t *testing.T, f func(p *keyedProgram)) {
	doozertest.Run(t, doozertest.Options{Nodes: 1, Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		p := &keyedProgram{T: t, ctx: ctx, cluster: c, admin: c.Client(), keyFile: filepath.Join(t.TempDir(), "key")}
		p.become("old")
		db, err := client.Open(ctx, "doozer:?key="+p.keyFile+"&ca="+c.Leader().Addr(), client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
		p.must(err)
		defer db.Close()
		p.s, err = session.Open(ctx, db, session.Anonymous())
		p.must(err)
		defer p.s.Close()
		f(p)
	})
}

func (p *keyedProgram) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// become replaces the key file.
func (p *keyedProgram) become(identity string) {
	file, key, err := keys.NewClient(p.cluster.KeyFile(), identity)
	p.must(err)
	p.key = key
	p.allow(identity, "lock job/*")
	p.must(os.WriteFile(p.keyFile+".new", file, 0o600))
	p.must(os.Rename(p.keyFile+".new", p.keyFile))
}

func (p *keyedProgram) allow(identity, rights string) {
	_, err := p.admin.Set(p.ctx, access.Dir+"/"+identity, fmt.Appendf(nil, "key %s\n%s\n", p.key, rights))
	p.must(err)
}

// rename gives the program a new identity, and revokes the old one.
func (p *keyedProgram) rename() {
	p.become("renamed")
	_, err := p.admin.Del(p.ctx, access.Dir+"/old")
	p.must(err)
}

func TestRunLeadsUnderNewIdentity(t *testing.T) {
	for name, change := range map[string]func(*keyedProgram){
		"the old rule is removed": (*keyedProgram).rename,
		"the node restarts": func(p *keyedProgram) {
			p.become("renamed")
			time.Sleep(p.s.TTL()) // the connection keeps the old key
			p.cluster.Leader().Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withKeyedProgram(t, func(p *keyedProgram) {
				var changed time.Time
				p.must(election.Run(p.ctx, p.s, "job/a", "me", func(ctx context.Context, _ *election.Leadership) error {
					if changed.IsZero() {
						change(p)
						changed = time.Now()
						<-ctx.Done()
					}
					return nil
				}))
				if took := time.Since(changed); took > interval(p.s)+p.s.TTL()*12/10+time.Second {
					p.Errorf("the second term began after %v", took)
				}
			})
		})
	}
}

// No heartbeat has shown the new identity yet. And the old entry, which the program may not delete,
// must not keep it from withdrawing a new one.
func TestLocksUnderNewIdentity(t *testing.T) {
	withKeyedProgram(t, func(p *keyedProgram) {
		old, err := lock.Acquire(p.ctx, p.s, "job/a")
		p.must(err)
		p.rename()
		began := time.Now()
		held, err := lock.Acquire(p.ctx, p.s, "job/b")
		p.must(err)
		if old.Valid() {
			p.Error("the old lock is valid")
		}

		brief, cancel := context.WithTimeout(p.ctx, time.Second)
		defer cancel()
		if _, err := lock.Acquire(brief, p.s, "job/b"); !errors.Is(err, context.DeadlineExceeded) {
			p.Fatalf("a wait for a held lock: %v", err)
		}
		p.must(held.Release(p.ctx))
		_, err = lock.Acquire(p.ctx, p.s, "job/b")
		p.must(err)
		if took := time.Since(began); took >= interval(p.s) {
			p.Errorf("the calls took %v", took)
		}
	})
}

// A kept session has no successor to wait for.
func TestKeptSessionUnderNewIdentity(t *testing.T) {
	withKeyedProgram(t, func(p *keyedProgram) {
		p.must(p.s.Keep(p.ctx))
		p.rename()
		if _, err := lock.Acquire(p.ctx, p.s, "job/a"); !errors.Is(err, client.ErrDenied) {
			p.Errorf("Acquire = %v, want a denial", err)
		}
	})
}

// A brief loss of rights costs no term, and a denied call returns at once.
func TestDenialIsNoNewIdentity(t *testing.T) {
	for _, rights := range []string{"read /**", "read /other", "lock other"} {
		withKeyedProgram(t, func(p *keyedProgram) {
			l, err := election.Campaign(p.ctx, p.s, "job/a", "me")
			p.must(err)
			p.allow("old", rights)
			brief, cancel := context.WithTimeout(p.ctx, time.Second)
			defer cancel()
			if _, err := election.Campaign(brief, p.s, "job/a", "me"); !errors.Is(err, client.ErrDenied) || brief.Err() != nil {
				p.Errorf("%s: Campaign = %v, want a denial at once", rights, err)
			}
			time.Sleep(interval(p.s) + time.Second)
			p.allow("old", "lock job/*")
			time.Sleep(p.s.TTL())
			if err := l.Check(p.ctx); err != nil {
				p.Errorf("%s: %v", rights, err)
			}
		})
	}
}
