package sentinel

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/viewtest"
)

func three() *viewtest.Source {
	return viewtest.New("10.0.0.1:6379", "10.0.0.2:6379", "[fd00::3]:6379")
}

const (
	run1, run2, run3 = "0000000000000000000000000000000000000001", "0000000000000000000000000000000000000002", "0000000000000000000000000000000000000003"
	pings            = `"link-pending-commands" "0" "link-refcount" "1" "last-ping-sent" "0" "last-ok-ping-reply" "0" "last-ping-reply" "0"`
	down2s           = `"down-after-milliseconds" "2000"`
)

// masterEntry returns the fields of a master in the order and with the names that
// Sentinel uses.
func masterEntry(addr, runID, flags, epoch string) string {
	return `"name" "g1" ` + addr + ` "runid" "` + runID + `" "flags" "` + flags + `" ` + pings + downs(flags) + " " + down2s +
		` "info-refresh" "0" "role-reported" "master" "role-reported-time" "0" "config-epoch" "` + epoch +
		`" "num-slaves" "2" "num-other-sentinels" "2" "quorum" "2" "failover-timeout" "2000" "parallel-syncs" "1"`
}

// downs returns the fields that only an instance that is down has.
func downs(flags string) (text string) {
	if strings.Contains(flags, "s_down") {
		text += ` "s-down-time" "0"`
	}
	if strings.Contains(flags, "o_down") {
		text += ` "o-down-time" "0"`
	}
	return text
}

func replicaEntry(name, addr, runID, flags, link string) string {
	return `"name" "` + name + `" ` + addr + ` "runid" "` + runID + `" "flags" "` + flags + `" ` + pings + downs(flags) + " " + down2s +
		` "info-refresh" "0" "role-reported" "slave" "role-reported-time" "0" "master-link-down-time" "0" "master-link-status" "` + link +
		`" "master-host" "10.0.0.1" "master-port" "6379" "slave-priority" "100" "slave-repl-offset" "0" "replica-announced" "1"`
}

func sentinelEntry(node, addr, flags string) string {
	id := sentinelID("g1", node)
	return `"name" "` + id + `" ` + addr + ` "runid" "` + id + `" "flags" "` + flags + `" ` + pings + downs(flags) + " " + down2s +
		` "last-hello-message" "0" "voted-leader" "?" "voted-leader-epoch" "0"`
}

// TestQueries checks the replies about a running group byte for byte.
func TestQueries(t *testing.T) {
	src := three()
	src.Change(func(v *failover.View) {
		v.Nodes[2].Alive = false
		v.Nodes[2].Stat.Link = "down"
	})
	addr := serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}})
	two, dead := `"ip" "10.0.0.2" "port" "6379"`, `"ip" "fd00::3" "port" "6379"`
	tests := []struct{ send, want string }{
		{"SENTINEL GET-MASTER-ADDR-BY-NAME g1", `*2 "10.0.0.1" "6379"`},
		{"SENTINEL GET-PRIMARY-ADDR-BY-NAME g1", `*2 "10.0.0.1" "6379"`},
		{"SENTINEL get-master-addr-by-name other", "*-1"},
		{"SENTINEL get-primary-addr-by-name other", "*-1"},
		{"SENTINEL master g1", "*40 " + masterEntry(`"ip" "10.0.0.1" "port" "6379"`, run1, "master", "11")},
		{"SENTINEL masters", "*1 *40 " + masterEntry(`"ip" "10.0.0.1" "port" "6379"`, run1, "master", "11")},
		{"SENTINEL PRIMARY g1", "*40 " + masterEntry(`"ip" "10.0.0.1" "port" "6379"`, run1, "master", "11")},
		{"SENTINEL PRIMARIES", "*1 *40 " + masterEntry(`"ip" "10.0.0.1" "port" "6379"`, run1, "master", "11")},
		{"SENTINEL replicas g1", "*2 *42 " + replicaEntry("10.0.0.2:6379", two, run2, "slave", "ok") +
			" *44 " + replicaEntry("[fd00::3]:6379", dead, run3, "s_down,slave,disconnected", "err")},
		{"SENTINEL slaves g1", "*2 *42 " + replicaEntry("10.0.0.2:6379", two, run2, "slave", "ok") +
			" *44 " + replicaEntry("[fd00::3]:6379", dead, run3, "s_down,slave,disconnected", "err")},
		{"SENTINEL sentinels g1", "*2 *28 " + sentinelEntry("n2", `"ip" "10.0.0.2" "port" "26379"`, "sentinel") +
			" *30 " + sentinelEntry("n3", `"ip" "10.0.0.3" "port" "26379"`, "s_down,sentinel,disconnected")},
		{"SENTINEL ckquorum g1", "+OK~2~usable~Sentinels.~Quorum~and~failover~authorization~can~be~reached"},
		{"SENTINEL myid", `"` + sentinelID("g1", "n1") + `"`},
		{"SENTINEL INFO-CACHE other", "*0"},
		{"CLIENT TRACKING ON OPTIN", "+OK"},
		{"SENTINEL is-master-down-by-addr 10.0.0.1 6379 0 *", `*3 :0 "*" :0`},
		{"SENTINEL IS-PRIMARY-DOWN-BY-ADDR 10.0.0.1 6379 0 *", `*3 :0 "*" :0`},
		{"SENTINEL master other", "-ERR~No~such~master~with~that~name"},
		{"SENTINEL replicas other", "-ERR~No~such~master~with~that~name"},
		{"SENTINEL master", "-ERR~wrong~number~of~arguments~for~'sentinel|master'~command"},
		{"SENTINEL failover g1", "-ERR~this~port~has~no~password,~but~Redis~has;~give~the~agent~--sentinel-auth-file,~or~run~'doozer~redis~switch'"},
		{"SENTINEL set g1 quorum 2", "-ERR~not~available~to~clients:~the~group~is~configured~with~'doozer~redis~conf'"},
		{"SENTINEL nonsense", "-ERR~unknown~subcommand~'nonsense'.~Try~SENTINEL~HELP."},
	}
	w := dial(t, addr)
	for _, tt := range tests {
		w.send(cmd(tt.send))
		w.want(tt.want)
	}
	w.send(cmd("HELLO 3"))
	w.want(`%6 "server" "redis" "version" "7.0.15" "proto" :3 "id" :1 "mode" "sentinel" "modules" *0`)
	for _, tt := range tests {
		w.send(cmd(tt.send))
		// Only maps and nulls differ in RESP3.
		w.want(strings.NewReplacer("*-1", "_", "*40 ", "%20 ", "*42 ", "%21 ", "*28 ", "%14 ", "*44 ", "%22 ", "*30 ", "%15 ").Replace(tt.want))
	}
}

// TestHealth checks that monitoring sees a master that clients can't use, and a group that
// can't fail over.
func TestHealth(t *testing.T) {
	src := three()
	src.Change(func(v *failover.View) {
		v.Nodes[0].Stat.Gate = "closed"
		v.Nodes[0].Stat.Note = "Redis does not answer"
		v.Nodes[1].Alive = false
		v.Nodes[2].Alive = false
	})
	w := dial(t, serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}}))
	w.send(cmd("SENTINEL master g1"))
	w.want("*42 " + masterEntry(`"ip" "10.0.0.1" "port" "6379"`, run1, "s_down,master", "11"))
	w.send(cmd("SENTINEL ckquorum g1"))
	w.want("-NOQUORUM~1~usable~Sentinels.~No~failover~is~possible:~n2:~its~agent~is~not~running;~n3:~its~agent~is~not~running")
}

// TestInfo checks the format of INFO that redis_exporter and clients read.
func TestInfo(t *testing.T) {
	w := dial(t, serve(t, Config{Groups: []Group{{Source: three(), Self: "n1"}}}))
	for section, want := range map[string]string{
		"server": "# Server\r\nredis_version:7.0.15\r\nredis_mode:sentinel\r\n\r\n",
		"sentinel": "# Sentinel\r\nsentinel_masters:1\r\nsentinel_tilt:0\r\nsentinel_running_scripts:0\r\nsentinel_scripts_queue_length:0\r\n" +
			"sentinel_simulate_failure_flags:0\r\nmaster0:name=g1,status=ok,address=10.0.0.1:6379,slaves=2,sentinels=3\r\n\r\n",
		"doozer":  "# Doozer\r\ndoozer_group:g1\r\ndoozer_node:n1\r\ndoozer_epoch:11\r\ndoozer_state:running\r\ndoozer_fresh:1\r\n",
		"nothing": "",
	} {
		w.send(cmd("INFO " + section))
		var b replyBuffer
		b.bulk(want)
		got := make([]byte, len(b.buf))
		for n := 0; n < len(got); {
			m, err := w.Read(got[n:])
			if err != nil {
				t.Fatalf("INFO %s: %v after %q", section, err, got[:n])
			}
			n += m
		}
		if string(got) != string(b.buf) {
			t.Errorf("INFO %s: %q, want %q", section, got, b.buf)
		}
	}
}

// TestStale checks that an agent with a stale view looks dead: it closes both
// existing and new connections.
func TestStale(t *testing.T) {
	src := three()
	addr := serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}, MasterWait: time.Hour})
	asks, listens := dial(t, addr), dial(t, addr)
	listens.send(cmd("SUBSCRIBE +switch-master"))
	listens.want(`*3 "subscribe" "+switch-master" :1`)
	src.Change(func(v *failover.View) { v.Fresh = false })
	asks.send(cmd("SENTINEL get-master-addr-by-name g1"))
	late, hello := dial(t, addr), dial(t, addr)
	late.send(cmd("CLIENT SETINFO LIB-NAME x"))
	late.want("+OK")
	late.send(cmd("PING"))
	hello.send(cmd("HELLO 3"))
	hello.want("-" + strings.ReplaceAll(staleReply(failover.View{}), " ", "~"))
	for _, w := range []*rawClient{asks, listens, late, hello} {
		if got := w.ends(); got != "" {
			t.Errorf("got %q", got)
		}
	}
	src.Change(func(v *failover.View) { v.Fresh = true })
	w := dial(t, addr)
	w.send(cmd("SENTINEL get-master-addr-by-name g1"))
	w.want(`*2 "10.0.0.1" "6379"`)
}

// TestHold checks that a request for the master during an election waits for the
// result.
func TestHold(t *testing.T) {
	src := three()
	addr := serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}, MasterWait: time.Hour})
	for _, q := range []struct{ send, want string }{
		{"SENTINEL get-master-addr-by-name g1", `*2 "10.0.0.2" "6379"`},
		{"SENTINEL get-primary-addr-by-name g1", `*2 "10.0.0.2" "6379"`},
		{"SENTINEL master g1", "*40 " + masterEntry(`"ip" "10.0.0.2" "port" "6379"`, run2, "master", "13")},
	} {
		src.Run("n1")
		src.Change(func(v *failover.View) { v.Epoch = 11 })
		w := dial(t, addr)
		src.Elect()
		// PONG arrives first: replies to earlier commands do not wait for the
		// master.
		w.send(cmd("PING") + cmd(q.send))
		w.want("+PONG")
		src.Change(func(v *failover.View) {
			v.Register.State = failover.Promoting
			v.Register.Node = "n2"
		})
		src.Run("n2")
		w.want(q.want)
	}
	// A view that becomes stale ends the wait.
	src.Elect()
	w := dial(t, addr)
	w.send(cmd("PING") + cmd("SENTINEL get-master-addr-by-name g1"))
	w.want("+PONG")
	src.Change(func(v *failover.View) { v.Fresh = false })
	if got := w.ends(); got != "" {
		t.Errorf("got %q", got)
	}
}

// TestElecting checks that the master appears as down once the hold time has
// passed, or at once without a hold time.
func TestElecting(t *testing.T) {
	src := three()
	for _, hold := range []time.Duration{-1, time.Millisecond} {
		w := dial(t, serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}, MasterWait: hold}))
		src.Run("n1")
		src.Change(func(v *failover.View) { v.Epoch = 11 })
		src.Elect()
		w.send(cmd("SENTINEL get-master-addr-by-name g1") + cmd("SENTINEL master g1") + cmd("SENTINEL replicas g1"))
		two, three := `"ip" "10.0.0.2" "port" "6379"`, `"ip" "fd00::3" "port" "6379"`
		w.want(`*2 "10.0.0.1" "6379" *44 ` + masterEntry(`"ip" "10.0.0.1" "port" "6379"`, run1, "s_down,o_down,master,failover_in_progress", "12") +
			" *2 *42 " + replicaEntry("10.0.0.2:6379", two, run2, "slave", "ok") + " *42 " + replicaEntry("[fd00::3]:6379", three, run3, "slave", "ok"))
	}
}

// TestNoMasterEver checks a group that never had a master.
func TestNoMasterEver(t *testing.T) {
	src := viewtest.New()
	src.Change(func(v *failover.View) {
		v.Register = failover.Register{}
		v.Epoch = 0
	})
	w := dial(t, serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}, MasterWait: time.Hour}))
	w.send(cmd("SENTINEL get-master-addr-by-name g1") + cmd("SENTINEL masters") +
		cmd("SENTINEL master g1") + cmd("SENTINEL replicas g1") + cmd("SENTINEL sentinels g1"))
	w.want("*-1 *0 -ERR~No~such~master~with~that~name *0 *0")
}

// switcher records whether a switch was requested and awaited.
type switcher struct {
	err    error
	waited chan struct{}
}

func (s *switcher) Switch(context.Context) (func(context.Context) error, error) {
	if s.err != nil {
		return nil, s.err
	}
	return func(context.Context) error { close(s.waited); return nil }, nil
}

// TestFailover checks that SENTINEL FAILOVER requests a switch, and that it replies
// like Sentinel, on whose replies scripts rely.
func TestFailover(t *testing.T) {
	t.Parallel()
	const busy = "-INPROG~Failover~already~in~progress"
	for _, tt := range []struct {
		what, send, want string
		change           func(*failover.View)
		err              error
	}{
		{what: "a healthy group", send: "SENTINEL FAILOVER g1", want: "+OK"},
		{what: "an option of Valkey", send: "SENTINEL failover g1 COORDINATED", want: "+OK"},
		{what: "an unknown option", send: "SENTINEL failover g1 now", want: "-ERR~wrong~number~of~arguments~for~'sentinel|failover'~command"},
		{what: "an unknown group", send: "SENTINEL failover other", want: "-ERR~No~such~master~with~that~name"},
		{what: "no replica", send: "SENTINEL failover g1", want: "-NOGOODSLAVE~No~suitable~replica~to~promote", change: func(v *failover.View) {
			v.Nodes[1].Alive = false
			v.Nodes[2].Stat.Link = "down"
		}},
		{
			what:   "an election",
			send:   "SENTINEL failover g1",
			want:   busy,
			change: func(v *failover.View) { v.Register.State = failover.Electing; v.Register.Prev = "n1" },
		},
		{what: "a switch", send: "SENTINEL failover g1", want: busy, change: func(v *failover.View) { v.Register.State = failover.Switching }},
		{what: "another command", send: "SENTINEL failover g1", want: busy, err: failover.ErrBusy},
		{what: "a store that does not respond", send: "SENTINEL failover g1", want: "-ERR~no~quorum", err: errors.New("no quorum")},
	} {
		t.Run(tt.what, func(t *testing.T) {
			t.Parallel()
			src := three()
			sw := &switcher{err: tt.err, waited: make(chan struct{})}
			if tt.change != nil {
				src.Change(tt.change)
			}
			srv, err := New(Config{Groups: []Group{{Source: src, Self: "n2", Switcher: sw}}})
			if err != nil {
				t.Fatal(err)
			}
			defer srv.Close()
			lis, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			go srv.Serve(lis) // ends with Close
			w := dial(t, lis.Addr().String())
			w.send(cmd(tt.send))
			w.want(tt.want)
			if tt.want == "+OK" {
				<-sw.waited
			}
		})
	}
}

// Clients that read from replicas avoid those with s_down.
func TestReplicaWithDroppedWritesIsDown(t *testing.T) {
	n := failover.NodeView{Alive: true, Stat: failover.Stat{Role: failover.RoleReplica, Link: "up", DroppedWrites: "dropped"}}
	if fields := replicaFields(failover.View{}, n); !slices.Contains(fields, field{"flags", "s_down,slave"}) {
		t.Errorf("the fields are %v", fields)
	}
}
