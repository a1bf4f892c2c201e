package sentinel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// subs returns the number of subscriptions. mu is held in this function and the
// following ones, up to subscribed.
func (c *conn) subs() int { return len(c.channels) + len(c.patterns) }

func (c *conn) subscribe(args []string)    { c.add("subscribe", c.channels, args) }
func (c *conn) psubscribe(args []string)   { c.add("psubscribe", c.patterns, args) }
func (c *conn) unsubscribe(args []string)  { c.remove("unsubscribe", c.channels, args) }
func (c *conn) punsubscribe(args []string) { c.remove("punsubscribe", c.patterns, args) }

// add subscribes to names. It replies to each name separately, as Redis does.
func (c *conn) add(kind string, set map[string]bool, names []string) {
	for _, name := range names {
		if !set[name] && c.subs() >= maxSubs {
			c.out.fail("ERR too many subscriptions: %d", maxSubs)
			return
		}
		set[name] = true
		c.subscribed(kind, name)
	}
	if !c.pushing {
		c.pushing = true
		for i, g := range c.s.groups {
			c.wg.Go(func() { c.push(g.Source, &c.states[i]) })
		}
	}
}

// remove unsubscribes from names, or from everything if there are no names.
func (c *conn) remove(kind string, set map[string]bool, names []string) {
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(set))
	}
	for _, name := range names {
		delete(set, name)
		c.subscribed(kind, name)
	}
	if len(names) == 0 {
		c.out.push(3)
		c.out.bulk(kind)
		c.out.null()
		c.out.int(int64(c.subs()))
	}
}

func (c *conn) subscribed(kind, name string) {
	c.out.push(3)
	c.out.bulk(kind)
	c.out.bulk(name)
	c.out.int(int64(c.subs()))
}

// push sends the changes of a group until the connection closes. Only push uses
// state.
func (c *conn) push(src failover.ViewSource, state *subscriberState) {
	for settled := false; ; {
		changed := src.Changed()
		v := src.View()
		if _, ok := master(v); ok && state.odown && !settled {
			// Clients that lost their master are looking for the next one
			// themselves.
			settled = true
			select {
			case <-time.After(publishDelay):
				continue
			case <-c.life.Done():
				return
			}
		}
		settled = false
		if v.Fresh && c.publish(state.update(v)) != nil {
			return
		}
		select {
		case <-changed:
		case <-c.life.Done():
			return
		}
	}
}

// publish sends the events to which the client is subscribed.
func (c *conn) publish(events []event) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range events {
		if c.channels[e.channel] {
			c.out.push(3)
			c.out.bulk("message")
			c.out.bulk(e.channel)
			c.out.bulk(e.text)
		}
		for _, pattern := range slices.Sorted(maps.Keys(c.patterns)) {
			if match(pattern, e.channel) {
				c.out.push(4)
				c.out.bulk("pmessage")
				c.out.bulk(pattern)
				c.out.bulk(e.channel)
				c.out.bulk(e.text)
			}
		}
	}
	return c.flush()
}

// event is a message on a channel.
type event struct{ channel, text string }

// subscriberState is the state of a group as a subscriber knows it.
type subscriberState struct {
	// node and master are the last known master and its address.
	node, master string
	// odown reports that there was no master in the last known state.
	odown bool
	nodes map[string]nodeState // by name
}

// nodeState is the state of a node as a subscriber knows it.
type nodeState struct {
	addr string
	down bool
}

// stateOf returns the state that v shows.
func stateOf(v failover.View) subscriberState {
	t := subscriberState{odown: electing(v), nodes: make(map[string]nodeState)}
	t.node, t.master = lastMaster(v)
	t.setNodes(v)
	return t
}

func (t *subscriberState) setNodes(v failover.View) {
	clear(t.nodes)
	for _, n := range v.Nodes {
		t.nodes[n.Name] = nodeState{n.Addr, down(n)}
	}
}

// update updates the state to a fresh view and returns the events for the changes,
// in the format and order of Sentinel. A change that was undone in the meantime
// causes no event.
func (t *subscriberState) update(v failover.View) (events []event) {
	emit := func(channel, format string, args ...any) {
		events = append(events, event{channel, fmt.Sprintf(format, args...)})
	}
	for _, n := range v.Nodes {
		if before, ok := t.nodes[n.Name]; ok && before.down != down(n) {
			channel := "-sdown"
			if down(n) {
				channel = "+sdown"
			}
			if n.Name == t.node {
				emit(channel, "master %s %s", v.Group, spaced(t.master))
			} else if n.Addr != "" {
				emit(channel, "%s", describeReplica(v.Group, n.Addr, t.master))
			}
		}
	}
	if electing(v) && !t.odown && t.master != "" {
		t.odown = true
		emit("+odown", "master %s %s #quorum 1/1", v.Group, spaced(t.master))
	}
	addr, ok := master(v)
	switched := ok && addr != t.master
	switch {
	case switched:
		old := cmp.Or(t.master, addr)
		emit("+switch-master", "%s %s %s", v.Group, spaced(old), spaced(addr))
	case ok && t.odown:
		emit("-odown", "master %s %s", v.Group, spaced(addr))
	}
	if ok {
		t.node = v.Register.Node
		t.master = addr
		t.odown = false
		for _, n := range replicasOf(v) {
			if before, known := t.nodes[n.Name]; switched || !known || before.addr != n.Addr {
				emit("+slave", "%s", describeReplica(v.Group, n.Addr, addr))
			}
		}
		t.setNodes(v)
		return events
	}
	for _, n := range v.Nodes {
		if before, known := t.nodes[n.Name]; known {
			t.nodes[n.Name] = nodeState{before.addr, down(n)}
		}
	}
	return events
}

// describeReplica returns the description of a replica in events.
func describeReplica(group, addr, master string) string {
	return fmt.Sprintf("slave %s %s @ %s %s", addr, spaced(addr), group, spaced(master))
}

// spaced returns an address in the format of events.
func spaced(addr string) string {
	host, port := splitAddr(addr)
	return host + " " + port
}

// match reports whether s matches a pattern of PSUBSCRIBE: ? and * match one and
// any number of bytes, [a-c] and [^a-c] match a byte in or outside a set, and \
// escapes the next byte. The time is at most proportional to the product of the
// lengths, for any pattern.
func match(pattern, s string) bool {
	// retry is the pattern after the last *, and from the index in s at which it
	// was last tried. After a mismatch, it is tried at the next index.
	retry := ""
	from := -1
	p := pattern
	i := 0
	for i < len(s) {
		if strings.HasPrefix(p, "*") {
			p = p[1:]
			retry, from = p, i
			continue
		}
		if n, ok := matchOne(p, s[i]); ok {
			p = p[n:]
			i++
			continue
		}
		if from < 0 {
			return false
		}
		from++
		p, i = retry, from
	}
	return strings.Trim(p, "*") == ""
}

// matchOne matches c with the first element of a pattern, which is n bytes long.
func matchOne(p string, c byte) (n int, ok bool) {
	switch {
	case p == "":
		return 0, false
	case p[0] == '?':
		return 1, true
	case p[0] == '[':
		return matchSet(p, c)
	case p[0] == '\\' && len(p) > 1:
		return 2, p[1] == c
	}
	return 1, p[0] == c
}

// matchSet matches c with a set. The closing bracket may be missing.
func matchSet(p string, c byte) (n int, ok bool) {
	n = 1
	not := strings.HasPrefix(p[n:], "^")
	if not {
		n++
	}
	for n < len(p) && p[n] != ']' {
		if p[n] == '\\' && n+1 < len(p) {
			n++
		}
		low, high := p[n], p[n]
		if n+2 < len(p) && p[n+1] == '-' {
			high = p[n+2]
			n += 2
		}
		if low > high {
			low, high = high, low
		}
		ok = ok || low <= c && c <= high
		n++
	}
	return min(n+1, len(p)), ok != not
}
