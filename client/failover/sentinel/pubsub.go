package sentinel

import (
	"maps"
	"slices"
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
			case <-time.After(settle):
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
