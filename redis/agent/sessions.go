package agent

import (
	"context"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/agentsession"
	"github.com/doozer-store/doozer/client/session"
)

// tracker follows the agent's session.
type tracker struct {
	s        *session.Session
	onChange func()

	mu    sync.Mutex // guards the fields below
	life  *session.Life
	span  context.Context // nil between spans
	since time.Time       // when span was set
}

// run follows the session until ctx is done.
func (l *tracker) run(ctx context.Context) {
	for ctx.Err() == nil {
		life, err := l.s.Life(ctx)
		if err != nil {
			break
		}
		l.set(life, nil)
		for {
			span, err := life.Span(ctx)
			if err != nil {
				break
			}
			l.set(life, span)
			select {
			case <-span.Done():
			case <-ctx.Done():
				return
			}
			l.set(life, nil)
		}
	}
}

func (l *tracker) set(life *session.Life, span context.Context) {
	l.mu.Lock()
	l.life, l.span = life, span
	l.since = time.Now()
	l.mu.Unlock()
	l.onChange()
}

// current returns the id of the current session, and whether the session is valid
// now. Without a session, the id is "".
func (l *tracker) current() (id string, valid bool) {
	l.mu.Lock()
	life, span := l.life, l.span
	l.mu.Unlock()
	if life == nil {
		return "", false
	}
	select {
	case <-life.Dead():
		return "", false
	default:
	}
	return life.ID(), span != nil && life.Safe(span)
}

// isValid reports whether the current session has this id and is valid now.
func (l *tracker) isValid(id string) bool {
	now, valid := l.current()
	return valid && now == id
}

// validFor returns for how long the current session has been valid without a break.
func (l *tracker) validFor() time.Duration {
	if _, valid := l.current(); !valid {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.since)
}

// left implements promise.Config.Session.
func (l *tracker) left() (id string, left time.Duration) {
	l.mu.Lock()
	life := l.life
	l.mu.Unlock()
	if life == nil {
		return "", 0
	}
	return life.ID(), max(0, life.Deadline()-l.s.Now())
}

// sessionsOf returns the store in which to end a session that a file ascribes to a node.
func (e *env) sessionsOf(node string) session.Store {
	return agentsession.Only(e.cfg.Store, e.cfg.Group, node)
}

// challenges waits for other agents' sessions to end, and ends those that have
// expired. Only the loop uses it.
type challenges struct {
	*env
	stop map[string]context.CancelFunc // by id of the session
}

// update is called with each view. It challenges the sessions of all other nodes
// and of the master, but neither the agent's own session, whose id is own, nor the
// previous session of its node.
func (c *challenges) update(ctx context.Context, v *failover.View, own string) {
	nodes := c.others(v, own)
	for id, stop := range c.stop {
		if nodes[id] == "" {
			stop()
			delete(c.stop, id)
		}
	}
	for id, node := range nodes {
		if c.stop[id] != nil {
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		c.stop[id] = stop
		c.wg.Go(func() {
			// The result is not needed, since the view shows that the session has
			// ended.
			_ = session.AwaitDeath(ctx, c.sessionsOf(node), id)
		})
	}
}

// others returns the names of the nodes to challenge, by the ids of their sessions.
func (c *challenges) others(v *failover.View, own string) map[string]string {
	nodes := make(map[string]string)
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Session != "" && n.Session != own && n.Alive && (n.Name != c.cfg.Name || n.Instance != c.instance) {
			nodes[n.Session] = n.Name
		}
	}
	if r := &v.Register; r.Session != "" && r.Session != own && v.MasterAlive && r.Node != c.cfg.Name {
		nodes[r.Session] = r.Node
	}
	return nodes
}
