package agent

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/stall"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/position"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

func TestBytesBeforeALinkFails(t *testing.T) {
	replica := func(link, offset, received string) info {
		return info{
			"role": "slave", "master_link_status": link, "master_repl_offset": "85",
			"slave_repl_offset": offset, "total_net_repl_input_bytes": received,
		}
	}
	for offset, want := range map[string]bool{"85": false, "1": true} {
		c := fullCopyTracker{file: stall.NewFile(nil, func([]byte) error { return nil })}
		if got := c.incomplete(replica("down", offset, "9000"), replica("up", "85", "300")); got != want {
			t.Errorf("with slave_repl_offset %s, incomplete is %t", offset, got)
		}
	}
}

// TestPartialCopy checks that CopyIncomplete is false after a completed full copy, even if
// the agent saw only its start, for example because the master exited right
// afterwards. After an interrupted copy, CopyIncomplete must be true.
func TestPartialCopy(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		whole bool
	}{{"whole", true}, {"cut off", false}} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			master, r := redistest.Start(t), redistest.Start(t, redistest.Fence)
			for _, key := range []string{"a", "b", "c"} {
				master.Do("SET", key, "1")
			}
			master.Do("CONFIG", "SET", "rdb-key-save-delay", "1000000") // in microseconds
			a := newObservedState(testEnv(t, replica.Target{Addr: r.Addr}))
			v := &failover.View{Conf: failover.DefaultConf()}
			slow(&v.Conf)
			look := func() policy.RedisState {
				if err := a.reread(t.Context(), v); err != nil {
					t.Fatal(err)
				}
				return a.local
			}
			if err := a.redis.replicaOf(t.Context(), master.Addr); err != nil {
				t.Fatal(err)
			}
			r.Until("a copy has begun", func() bool { return look().Link == "sync" })
			if !a.local.CopyIncomplete {
				t.Error("not partial during the copy")
			}
			if tt.whole {
				r.Until("it is linked", func() bool { return r.Linked(master.Addr) })
			}
			master.Kill()
			r.Until("the link is down", func() bool {
				return r.Info("master_link_status") == "down" && r.Info("master_sync_in_progress") == "0"
			})
			if err := a.redis.fence(t.Context()); err != nil {
				t.Fatal(err)
			}
			if look().CopyIncomplete == tt.whole {
				t.Errorf("partial is %t", a.local.CopyIncomplete)
			}
		})
	}
}

// TestUnloadableCopy checks that a replica whose master sends data of a newer
// version counts as incomplete, also after a restart of its agent. Redis keeps its
// position, although it has deleted its data.
func TestUnloadableCopy(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t, redistest.Fence)
	r.Master()
	r.Do("SET", "a", "1")
	lis, err := net.Listen("tcp", loopback.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	go sendNewerCopies(lis) // ends with lis
	v := &failover.View{Conf: failover.DefaultConf(), Register: failover.Register{State: failover.Running, Node: "m"}}
	v.Nodes = []failover.NodeView{{Name: "m", Addr: lis.Addr().String(), Redis: "Redis 99.0.0"}}
	slow(&v.Conf)
	dir := t.TempDir()
	open := func() *observedState {
		e := testEnv(t, replica.Target{Addr: r.Addr})
		e.records = openRecords(dir)
		defer e.records.wait()
		a := newObservedState(e)
		if err := a.reread(t.Context(), v); err != nil {
			t.Fatal(err)
		}
		return a
	}
	a := open()
	if a.local.CopyIncomplete {
		t.Error("partial before the copy")
	}
	if err := a.redis.replicaOf(t.Context(), lis.Addr().String()); err != nil {
		t.Fatal(err)
	}
	r.Until("the copy has failed", func() bool {
		if err := a.reread(t.Context(), v); err != nil {
			t.Fatal(err)
		}
		return a.local.CopyIncomplete && a.local.Link == "down"
	})
	if why := a.cannotLoad(v, &failover.Node{Redis: a.info.version()}); !strings.Contains(why, "can't load the data of m, which has Redis 99.0.0") {
		t.Errorf("%q", why)
	}
	if err := a.redis.fence(t.Context()); err != nil {
		t.Fatal(err)
	}
	if again := open(); !again.local.CopyIncomplete {
		t.Errorf("after a restart of the agent: %+v", again.local)
	}
}

// sendNewerCopies is a master whose data has an unknown format.
func sendNewerCopies(lis net.Listener) {
	for {
		c, err := lis.Accept()
		if err != nil {
			return
		}
		go func() { // ends with the connection
			defer c.Close()
			for in := bufio.NewScanner(c); in.Scan(); {
				switch strings.ToUpper(in.Text()) {
				case "PING":
					io.WriteString(c, "+PONG\r\n")
				case "REPLCONF":
					io.WriteString(c, "+OK\r\n")
				case "PSYNC":
					io.WriteString(c, "+FULLRESYNC "+strings.Repeat("a", 40)+" 0\r\n$9\r\nREDIS9999")
				}
			}
		}()
	}
}

// TestMemoryOfCopies checks that the append-only file is recorded as old, also on
// disk, from a full copy until the end of the rewrite that follows it.
func TestMemoryOfCopies(t *testing.T) {
	const at, other = "host:1", "host:2"
	type step struct {
		what              string
		run, source, link string // no source: a master
		received          int64
		writing, old      bool
	}
	for name, steps := range map[string][]step{
		"a copy": {
			{"it starts", "1", at, "down", 0, false, false},
			{"it has the copy", "1", at, "up", 100, true, true},
			{"it is promoted", "1", "", "", 100, true, true},
			{"its file is complete", "1", "", "", 100, false, false},
		},
		"a copy that arrives before it is loaded": {
			{"it has received the copy", "1", at, "sync", 100, false, false},
			{"it has loaded the copy", "1", at, "up", 100, true, true},
		},
		"a copy between two checks without a link": {
			{"it starts", "1", at, "down", 0, false, false},
			{"it has the copy and no link", "1", at, "down", 100, true, false},
			{"it is promoted", "1", "", "", 100, true, true},
		},
		"a copy from another master": {
			{"a replica", "1", at, "up", 100, false, false},
			{"the other's copy", "1", other, "up", 200, true, true},
			{"the link breaks", "1", other, "down", 200, true, true},
			{"its file is complete", "1", other, "up", 200, false, false},
		},
		"a rewrite of a master": {
			{"a master", "1", "", "", 100, false, false},
			{"it rewrites its file", "1", "", "", 100, true, false},
		},
		"a rewrite just after the first promotion": {
			{"it starts", "1", at, "down", 0, false, false},
			{"it is promoted", "1", "", "", 0, true, false},
		},
		"a rewrite just after a failover": {
			{"a replica", "1", at, "up", 100, false, false},
			{"its master is lost", "1", at, "down", 200, false, false},
			{"it is promoted", "1", "", "", 200, true, false},
		},
		"no file for a while": {
			{"a master", "1", "", "", 0, false, false},
			{"the file is off", "1", "", "", 0, false, true},
			{"the file is on", "1", "", "", 0, true, true},
			{"its file is complete", "1", "", "", 0, false, false},
		},
		"another process": {
			{"a master", "1", "", "", 100, false, false},
			{"a replica", "2", at, "up", 100, true, true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newRecorder(t)
			for _, s := range steps {
				local := policy.RedisState{RunID: s.run, ReplID: "r", AOFEnabled: s.what != "the file is off", Master: s.source == "", MasterAddr: s.source, Link: s.link}
				if err := m.Update(ledBy("a"), &local, position.Info{Rewriting: s.writing, Received: s.received}); err != nil {
					t.Fatal(err)
				}
				if file := m.record(); file.FileIsOutdated != s.old || s.old && file.RunID != s.run && file != (position.Record{FileIsOutdated: true}) {
					t.Errorf("%s: %+v", s.what, file)
				}
			}
		})
	}
}
