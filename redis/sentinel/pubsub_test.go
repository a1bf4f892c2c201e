package sentinel

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
)

const switched = `"g1~10.0.0.1~6379~10.0.0.2~6379"`

// TestSubscribe checks subscriptions and messages byte for byte in RESP2.
func TestSubscribe(t *testing.T) {
	src := three()
	w := dial(t, serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}}))
	w.send(cmd("SUBSCRIBE +switch-master other") + cmd("PSUBSCRIBE +sw* [-+]sdown [") + cmd("PING") + cmd("PING x") + cmd("INFO"))
	w.want(`*3 "subscribe" "+switch-master" :1 *3 "subscribe" "other" :2 *3 "psubscribe" "+sw*" :3 *3 "psubscribe" "[-+]sdown" :4 *3 "psubscribe" "[" :5`)
	w.want(`*2 "pong" "" *2 "pong" "x"`)
	w.want("-ERR~Can't~execute~'info':~only~(P|S)SUBSCRIBE~/~(P|S)UNSUBSCRIBE~/~PING~/~QUIT~/~RESET~are~allowed~in~this~context")
	src.Elect()
	src.Run("n2")
	w.want(`*3 "message" "+switch-master" ` + switched + ` *4 "pmessage" "+sw*" "+switch-master" ` + switched)
	src.Change(func(v *failover.View) { v.Nodes[0].Alive = false })
	w.want(`*4 "pmessage" "[-+]sdown" "+sdown" "slave~10.0.0.1:6379~10.0.0.1~6379~@~g1~10.0.0.2~6379"`)
	w.send(cmd("UNSUBSCRIBE other") + cmd("PUNSUBSCRIBE") + cmd("UNSUBSCRIBE") + cmd("UNSUBSCRIBE") + cmd("CLIENT ID"))
	w.want(`*3 "unsubscribe" "other" :4 *3 "punsubscribe" "+sw*" :3 *3 "punsubscribe" "[" :2 *3 "punsubscribe" "[-+]sdown" :1`)
	w.want(`*3 "unsubscribe" "+switch-master" :0 *3 "unsubscribe" $-1 :0 :1`)
	w.send(cmd("SUBSCRIBE +switch-master") + cmd("RESET"))
	w.want(`*3 "subscribe" "+switch-master" :1 +RESET`)
	src.Run("n1")
	w.send(cmd("PING"))
	w.want("+PONG")
}

// TestSubscribeRESP3 checks that messages are pushed in RESP3, and that commands
// are answered between them.
func TestSubscribeRESP3(t *testing.T) {
	src := three()
	w := dial(t, serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}}))
	w.send(cmd("HELLO 3") + cmd("SUBSCRIBE +switch-master") + cmd("SENTINEL get-master-addr-by-name g1"))
	w.want(`%6 "server" "redis" "version" "7.0.15" "proto" :3 "id" :1 "mode" "sentinel" "modules" *0 >3 "subscribe" "+switch-master" :1 *2 "10.0.0.1" "6379"`)
	src.Run("n2")
	w.want(`>3 "message" "+switch-master" ` + switched)
	w.send(cmd("UNSUBSCRIBE") + cmd("UNSUBSCRIBE"))
	w.want(`>3 "unsubscribe" "+switch-master" :0 >3 "unsubscribe" _ :0`)
}

// TestSubscribeLate checks that a client does not miss a change between connecting
// and subscribing.
func TestSubscribeLate(t *testing.T) {
	src := three()
	addr := serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}})
	w := dial(t, addr)
	w.send(cmd("PING"))
	w.want("+PONG")
	src.Run("n2")
	w.send(cmd("SUBSCRIBE +switch-master"))
	w.want(`*3 "subscribe" "+switch-master" :1 *3 "message" "+switch-master" ` + switched)
	src.Run("n1")
	w.want(`*3 "message" "+switch-master" "g1~10.0.0.2~6379~10.0.0.1~6379"`)
}

// TestManySubscribers checks that half of a hundred subscribers get their events
// although the other half reads nothing.
func TestManySubscribers(t *testing.T) {
	src := three()
	addr := serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}})
	var all []*rawClient
	for range 100 {
		w := dial(t, addr)
		w.send(cmd("SUBSCRIBE +switch-master"))
		w.want(`*3 "subscribe" "+switch-master" :1`)
		all = append(all, w)
	}
	for range 5 {
		src.Run("n2")
		for _, w := range all[:50] {
			w.want(`*3 "message" "+switch-master" ` + switched)
		}
		src.Run("n1")
		for _, w := range all[:50] {
			w.want(`*3 "message" "+switch-master" "g1~10.0.0.2~6379~10.0.0.1~6379"`)
		}
	}
}

func TestMatch(t *testing.T) {
	yes := [][2]string{
		{"", ""}, {"*", ""}, {"**", "x"}, {"*", "+switch-master"}, {"+switch-master", "+switch-master"}, {"+sw*", "+switch-master"},
		{"[-+]sdown", "+sdown"}, {"[-+]sdown", "-sdown"}, {"?sdown", "+sdown"}, {"*down*", "+odown"}, {"*a*b*c", "xaxbxc"}, {"[a-c]", "b"},
		{"[c-a]", "b"}, {"[^a-c]", "d"}, {`\*`, "*"}, {`[\]]`, "]"}, {"[abc", "c"}, {`a\`, `a\`}, {"*ab", "aab"}, {"[^]", "x"},
		{"[^-]sdown", "+sdown"},
	}
	for _, c := range yes {
		if !match(c[0], c[1]) {
			t.Errorf("%q does not match %q", c[0], c[1])
		}
	}
	no := [][2]string{
		{"", "x"}, {"x", ""}, {"?", ""}, {"+sw", "+switch-master"}, {"switch-master", "+switch-master"}, {"[-+]sdown", "*sdown"},
		{"[^a-c]", "b"}, {`\*`, "x"}, {"*a*b*c", "xaxcxb"}, {"[]", "x"}, {"[", "x"}, {"a[", "a"}, {`\`, "x"},
	}
	for _, c := range no {
		if match(c[0], c[1]) {
			t.Errorf("%q matches %q", c[0], c[1])
		}
	}
	// A matcher that tries all combinations would need exponential time.
	if match(strings.Repeat("a*", 1000)+"b", strings.Repeat("a", 4000)) {
		t.Error("there is no b")
	}
}

// TestTold checks the events for a typical sequence of changes: Sentinel's format,
// and each change once.
func TestTold(t *testing.T) {
	src := three()
	subscriber := stateOf(src.View())
	const slaves2 = "+slave slave 10.0.0.1:6379 10.0.0.1 6379 @ g1 10.0.0.2 6379"
	const slaves3 = "+slave slave [fd00::3]:6379 fd00::3 6379 @ g1 10.0.0.2 6379"
	steps := []struct {
		name   string
		change func()
		want   []string
	}{
		{"nothing", func() {}, nil},
		{"an offset", func() { src.Change(func(v *failover.View) { v.Nodes[1].Stat.Offset = 7 }) }, nil},
		{"a replica dies", func() { src.Change(func(v *failover.View) { v.Nodes[2].Alive = false }) },
			[]string{"+sdown slave [fd00::3]:6379 fd00::3 6379 @ g1 10.0.0.1 6379"}},
		{"and comes back", func() { src.Change(func(v *failover.View) { v.Nodes[2].Alive = true }) },
			[]string{"-sdown slave [fd00::3]:6379 fd00::3 6379 @ g1 10.0.0.1 6379"}},
		{"the master's Redis dies", func() { src.Change(func(v *failover.View) { v.Nodes[0].Stat.Role = failover.RoleDown }) },
			[]string{"+sdown master g1 10.0.0.1 6379"}},
		{"an election", src.Elect, []string{"+odown master g1 10.0.0.1 6379 #quorum 1/1"}},
		{"the same election", src.Elect, nil},
		{"promoting", func() {
			src.Change(func(v *failover.View) {
				v.Register.State = failover.Promoting
				v.Register.Node = "n2"
				v.Register.Addr = "10.0.0.2:6379"
			})
		}, nil},
		{"the result", func() { src.Run("n2") }, []string{"+switch-master g1 10.0.0.1 6379 10.0.0.2 6379", slaves2, slaves3}},
		{"the old master returns", func() { src.Change(func(v *failover.View) { v.Nodes[0].Stat.Role = failover.RoleReplica }) },
			[]string{"-sdown slave 10.0.0.1:6379 10.0.0.1 6379 @ g1 10.0.0.2 6379"}},
		{"an unseen election that keeps the master", func() { src.Elect(); src.Run("n2") }, nil},
		{"an election that keeps the master", src.Elect, []string{"+odown master g1 10.0.0.2 6379 #quorum 1/1"}},
		{"the result", func() { src.Run("n2") }, []string{"-odown master g1 10.0.0.2 6379"}},
		{"a switch begins", func() { src.Change(func(v *failover.View) { v.Register.State = failover.Switching }) }, nil},
		{"a switch", func() { src.Run("n1") }, []string{"+switch-master g1 10.0.0.2 6379 10.0.0.1 6379",
			"+slave slave 10.0.0.2:6379 10.0.0.2 6379 @ g1 10.0.0.1 6379", "+slave slave [fd00::3]:6379 fd00::3 6379 @ g1 10.0.0.1 6379"}},
		{"a node joins", func() {
			src.Change(func(v *failover.View) {
				n := failover.NodeView{Alive: true}
				n.Name, n.Addr = "n4", "10.0.0.4:6379"
				v.Nodes = append(v.Nodes, n)
			})
		}, []string{"+slave slave 10.0.0.4:6379 10.0.0.4 6379 @ g1 10.0.0.1 6379"}},
		{"a node leaves", func() { src.Change(func(v *failover.View) { v.Nodes = v.Nodes[:3] }) }, nil},
	}
	for _, s := range steps {
		s.change()
		var got []string
		for _, e := range subscriber.update(src.View()) {
			got = append(got, fmt.Sprint(e.channel, " ", e.text))
		}
		if !slices.Equal(got, s.want) {
			t.Errorf("%s: got %q, want %q", s.name, got, s.want)
		}
	}
}

// TestToldLate checks that a client that connects while there is no master gets an
// event for the next one, even if the old master is elected again.
func TestToldLate(t *testing.T) {
	for _, tt := range []struct {
		node string
		want event
	}{
		{"n1", event{"-odown", "master g1 10.0.0.1 6379"}},
		{"n2", event{"+switch-master", "g1 10.0.0.1 6379 10.0.0.2 6379"}},
	} {
		src := three()
		src.Elect()
		src.Change(func(v *failover.View) {
			v.Register.State = failover.Promoting
			v.Register.Node = "n2"
			v.Register.Addr = "10.0.0.2:6379"
		})
		subscriber := stateOf(src.View())
		src.Run(tt.node)
		if got := subscriber.update(src.View()); len(got) == 0 || got[0] != tt.want {
			t.Errorf("%s becomes master: got %q, want %q", tt.node, got, tt.want)
		}
	}
	var empty subscriberState
	empty.nodes = make(map[string]nodeState)
	if got := empty.update(three().View()); len(got) != 3 || got[0] != (event{"+switch-master", "g1 10.0.0.1 6379 10.0.0.1 6379"}) {
		t.Errorf("the first master: got %q", got)
	}
}
