package fakestore

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
)

func set(path, value string) client.Txn { return do(client.SetOp(path, []byte(value))) }
func do(ops ...client.Op) client.Txn    { return client.Txn{Do: ops} }

// calls are the calls of TestTwin. They run in this order on one fake and on one
// node, whose files remain from one entry to the next.
var calls = []struct {
	name string
	play func(p *player)
}{
	{"writes", func(p *player) {
		p.set("/x/a", "1")
		p.set("/x/a", "2", client.Message("hello"))
		p.set("/x/b", "")
		p.set("/x/c/d", "3", client.IfMissing())
		p.set("/x/c/d", "4", client.IfMissing())
		p.set("/x/c/d", "5", client.IfRev(p.at(4)))
		p.set("/x/c/d", "6", client.IfRev(p.at(4)))
		p.set("/x/c/d", "future", client.IfRev(1<<60))
		p.set("/x/c/d", "7", client.IfRev(math.MaxInt64))
		p.set("/x/none", "", client.IfRev(math.MaxInt64))
		p.set("/x/c", "", client.IfMissing())
		p.set("/x/a", "", client.IfMissing(), client.IfRev(1))
		p.del("/x/b", client.IfRev(1))
		p.del("/x/b")
		p.del("/x/b")
		p.del("/x/c")
		p.record("%s", p.err(p.c.Nop(p.ctx)))
	}},
	{"refused writes", func(p *player) {
		for _, path := range []string{
			"", "/", "x", "/x/", "//x", "/x/*", "/x/[a]", "/x/..", "/x/\x00", "/x/\xff", "/x", "/x/a/b", "/ctl/x",
			"/" + strings.Repeat("n", 256), strings.Repeat("/nnn", 1025),
		} {
			p.set(path, "")
			p.del(path)
			p.txn(set(path, ""))
			p.txn(client.Txn{If: []client.Cond{client.Missing(path)}, Do: []client.Op{client.SetOp("/y", nil)}})
			p.txn(client.Txn{If: []client.Cond{client.Missing("/none"), client.Unchanged(path, math.MaxInt64)}})
		}
		p.set("/y", strings.Repeat("x", 1<<20+1))
		p.set("/y", strings.Repeat("x", 1<<20))
		p.set("/y", "", client.Message(strings.Repeat("m", 4097)))
		p.set("/y", "", client.Message("\xff"))
	}},
	{"transactions", func(p *player) {
		p.txn(client.Txn{})
		p.txn(do(client.SetOp("/z", nil), client.SetOp("/z", nil)))
		p.txn(do(make([]client.Op, 129)...))
		p.txn(client.Txn{If: make([]client.Cond, 129), Do: []client.Op{client.SetOp("/z", nil)}})
		p.txn(do(client.SetOp("/z/1", []byte("1")), client.SetOp("/z/2", nil), client.SetOp("/z/3", nil)))
		p.txn(do(client.SetOp("/z/4", nil), client.DelOp("/z/none")))
		p.txn(do(client.SetOp("/z/4", nil), client.SetOp("/z", nil)))
		p.txn(do(client.DelOp("/z/1"), client.SetOp("/z/1/deeper", nil)))
		p.txn(do(client.DelOp("/z/1/deeper"), client.SetOp("/z/1", []byte("again"))))
		p.txn(client.Txn{If: []client.Cond{client.Missing("/none"), client.Missing("/z/2")}, Do: []client.Op{client.SetOp("/z/4", nil)}})
		p.txn(client.Txn{If: []client.Cond{client.Missing("/none"), client.Missing("/z")}, Do: []client.Op{client.SetOp("/z/4", nil)}})
		p.txn(client.Txn{If: []client.Cond{client.Unchanged("/z/2", p.at(1))}, Do: []client.Op{client.SetOp("/z/4", nil)}})
		p.txn(client.Txn{If: []client.Cond{client.Unchanged("/z", math.MaxInt64)}, Do: []client.Op{client.SetOp("/z/4", nil)}})
		p.txn(client.Txn{If: []client.Cond{{Path: "/z/2"}}, Do: []client.Op{client.SetOp("/z/4", nil)}, Message: "any"})
		p.txn(client.Txn{If: []client.Cond{{Path: "/z/2", Rev: 1}}, Do: []client.Op{client.SetOp("/z/4", nil)}})
		p.txn(client.Txn{If: []client.Cond{{Path: "/z/2", Kind: 77}}, Do: []client.Op{client.SetOp("/z/4", nil)}})
		p.txn(client.Txn{If: []client.Cond{client.Unchanged("/z/2", -1)}, Do: []client.Op{client.SetOp("/z/4", nil)}})
		_, err := p.c.Txn(p.ctx, client.Txn{If: []client.Cond{client.Missing("/none")}})
		p.record("conditions alone: %s", p.err(err))
	}},
	{"reads", func(p *player) {
		for _, path := range []string{"/x/a", "/x/b", "/x", "/x/a/b", "/none", "", "x", "/x/", "/x/*", "/x/\xff"} {
			p.get(path)
			p.stat(path)
			p.list(path)
			p.get(path, client.Local())
			for _, rev := range []int64{p.at(3), -1} {
				p.get(path, client.AtRev(rev))
				p.stat(path, client.AtRev(rev))
				p.list(path, client.AtRev(rev))
			}
		}
		p.short(func() { p.get("/x/a", client.AtRev(math.MaxInt64)) })
		p.short(func() { p.list("/x", client.AtRev(math.MaxInt64)) })
	}},
	{"globs", func(p *player) {
		for _, glob := range []string{
			"/x/a", "/x/*", "/x/**", "/x/?", "/**/d", "/*/a", "/x", "/none/**", "/z/***",
			"", "x", "x[", "/x//a", "/x/", "/x/..", "/x/\xff", "/" + strings.Repeat("*a", 600), "/" + strings.Repeat("a/", 2100) + "a",
		} {
			p.walk(glob)
			p.walk(glob, client.NoValues(), client.AtRev(p.at(2)))
			p.log(glob)
			p.log(glob, client.Last(2), client.NoValues())
			p.log(glob, client.From(p.at(2)), client.To(p.at(4)))
			p.await(client.Await{Glob: glob, Before: p.at(3)})
		}
		p.log("/x/a", client.From(-1))
		p.log("/x/a", client.From(5), client.To(3))
		p.log("/x/a", client.From(math.MaxInt64))
		p.walk("/x/a", client.AtRev(-1))
	}},
	{"served", func(p *player) {
		type option = interface {
			client.ReadOption
			client.LogOption
		}
		p.served(func(o option) { p.get("/x/a", o) })
		p.served(func(o option) { p.get("/none", o) })
		p.served(func(o option) { p.stat("/x", o) })
		p.served(func(o option) { p.list("/x", o) })
		p.served(func(o option) { p.walk("/x/**", o) })
		p.served(func(o option) { p.walk("/none", o) })
		p.served(func(o option) { p.log("/x/a", o) })
		p.served(func(o option) { p.c.Rev(p.ctx, o) })
		for i := range 20 {
			t := client.Txn{}
			for j := range 101 {
				t.Do = append(t.Do, client.SetOp(fmt.Sprintf("/many/%d", i*101+j), nil))
			}
			p.txn(t)
		}
		n := 0
		p.served(func(o option) {
			for range p.c.Walk(p.ctx, "/many/*", o) {
				n++
			}
		})
		p.served(func(o option) {
			list, _ := p.c.List(p.ctx, "/many", o)
			n += len(list)
		})
		p.record("%d files", n)
		for _, limit := range []int{-1, 0, 1, 1000, 1001, 3000} {
			n := 0
			for range p.c.Walk(p.ctx, "/many/*", client.Limit(limit), client.NoValues()) {
				n++
			}
			list, err := p.c.List(p.ctx, "/many", client.Limit(limit))
			p.record("limit %d: %d and %d entries, %v", limit, n, len(list), err)
		}
		p.served(func(o option) { p.c.List(p.ctx, "/many", o, client.Limit(1000)) })
	}},
	{"watches", func(p *player) {
		p.watch(3, "/x/*", client.From(p.at(1)))
		p.watch(5, "/x/**", client.From(p.at(1)), client.NoResync(), client.Local())
		p.watch(3, "/z/*", client.Snapshot())
		p.watch(2, "/z/[12]", client.Snapshot())
		p.watch(1, "/x/a", client.Snapshot(), client.From(1))
		for _, glob := range []string{"", "x", "/x//a", "/x/\xff"} {
			p.watch(1, glob)
			p.wait(glob, 0)
		}
		p.watch(0, "/x/a")
		p.short(func() { p.wait("/x/a", 0) })
		p.short(func() { p.wait("/x/a", math.MaxInt64) })
		p.wait("/x/a", p.at(1))
		p.wait("/x/a", p.at(2))
		// The history doesn't keep all changes of volatile files.
		for i := range 3 {
			p.set("/session/0123456789abcdef0123456789abcdef", fmt.Sprint(i))
		}
		p.log("/session/*")
		p.watch(2, "/session/*", client.From(p.at(1)))
		// The matching changes of a transaction are one step.
		p.txn(do(client.SetOp("/s/a", nil), client.SetOp("/t/a", nil), client.SetOp("/s/b", nil), client.SetOp("/t/b", nil)))
		p.watch(2, "/s/*", client.From(p.at(1)))
	}},
	{"live watches", func(p *player) {
		p.live("/live/**", func() {
			p.set("/live/a", "1")
			p.set("/other", "")
			p.txn(do(client.SetOp("/live/b", nil), client.SetOp("/other", nil), client.SetOp("/live/d/e", nil)))
			p.del("/live/a")
		})
		p.live("/live/**", func() {
			p.set("/live/c", "1")
			p.del("/live/b")
		}, client.Snapshot())
		p.live("/session/*", func() {
			for range 5 {
				p.set("/session/0123456789abcdef0123456789abcdef", "beat")
			}
		}, client.NoResync())
		p.results = p.results[len(p.results)-1:] // a slow watch may miss heartbeats, except the last one
	}},
	{"awaits", func(p *player) {
		p.txn(do(client.SetOp("/l/1", nil)))
		p.txn(do(client.SetOp("/l/2", nil)))
		p.txn(do(client.SetOp("/l/3", nil)))
		n := len(p.revs)
		p.await(client.Await{Glob: "/l/*", Before: p.at(n)})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n), For: time.Millisecond})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n - 2), For: time.Minute})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n), Known: "/l/1", For: time.Minute})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n), Known: "/l/2", For: time.Millisecond})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n), Known: "l"})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n), AtMost: 1, For: time.Millisecond})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n), AtMost: 2, For: time.Minute})
		p.await(client.Await{Glob: "/l/*", Before: 0, AtMost: 1})
		p.await(client.Await{Glob: "/l/*", Before: 0})
		p.await(client.Await{Glob: "/l/*", Before: -1})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n), If: []client.Cond{client.Missing("/none"), client.Missing("/l/3")}})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n), If: []client.Cond{client.Missing("/l")}})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n), If: []client.Cond{client.Missing("l")}})
		p.await(client.Await{Glob: "/l/*", Before: p.at(n), If: []client.Cond{{Path: "/l/3", Rev: 3}}})
		p.short(func() { p.await(client.Await{Glob: "/l/*", Before: math.MaxInt64}) })
	}},
	{"a cancelled context", func(p *player) {
		ctx, cancel := context.WithCancel(p.ctx)
		cancel()
		before := p.ctx
		p.ctx = ctx
		p.get("/x/a")
		p.walk("/x/*")
		p.set("/x/a", "")
		p.txn(set("/x/a", ""))
		p.wait("/x/a", 1)
		p.await(client.Await{Glob: "/x/a", Before: 1})
		p.ctx = before
	}},
}

// readDroppedHistory makes calls that need history that the store no longer has. Only
// the last write is still in the history.
func readDroppedHistory(p *player) {
	first, last := p.at(1), p.at(len(p.revs))
	p.get("/a", client.AtRev(first))
	p.stat("/a", client.AtRev(first))
	p.list("/", client.AtRev(first))
	p.walk("/a", client.AtRev(first))
	p.log("/**", client.From(first))
	p.log("/a", client.From(last))
	p.wait("/a", first)
	p.wait("/a", last)
	p.watch(1, "/a", client.From(first), client.NoResync())
	p.watch(2, "/d/*", client.From(first+1))
	p.watch(1, "/a", client.From(last))
}
