package sentinel

import (
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// twoGroups starts a server for the groups g1 and g2.
func twoGroups(t *testing.T, hold time.Duration) (g1, g2 *viewtest.Source, srv *Server, addr string) {
	g1 = viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
	g2 = viewtest.New("10.0.0.1:6380", "10.0.0.2:6380")
	g2.Change(func(v *failover.View) { v.Group = "g2" })
	srv, err := New(Config{Groups: []Group{{Source: g1, Self: "n1"}, {Source: g2, Self: "n2"}}, MasterWait: hold})
	if err != nil {
		t.Fatal(err)
	}
	return g1, g2, srv, listening(t, srv).Addr().String()
}

// TestGroups checks that one port answers for each group by its name and reports
// the events of all groups.
func TestGroups(t *testing.T) {
	g1, g2, _, addr := twoGroups(t, -1)
	w := dial(t, addr)
	w.send(cmd("SENTINEL get-master-addr-by-name g1") + cmd("SENTINEL get-master-addr-by-name g2") + cmd("SENTINEL get-master-addr-by-name g3") + cmd("ROLE"))
	w.want(`*2 "10.0.0.1" "6379" *2 "10.0.0.1" "6380" *-1 *2 "sentinel" *2 "g1" "g2"`)
	w.send(cmd("PSUBSCRIBE +switch*"))
	w.want(`*3 "psubscribe" "+switch*" :1`)
	g2.Run("n2")
	w.want(`*4 "pmessage" "+switch*" "+switch-master" "g2~10.0.0.1~6380~10.0.0.2~6380"`)
	g1.Run("n2")
	w.want(`*4 "pmessage" "+switch*" "+switch-master" "g1~10.0.0.1~6379~10.0.0.2~6379"`)
	for args, want := range map[string]string{
		"info sentinel":         "sentinel_masters:2",
		"info":                  "master1:name=g2,status=ok,address=10.0.0.2:6380,slaves=1,sentinels=2",
		"sentinel masters":      "name\ng2\nip\n10.0.0.2\nport\n6380\n",
		"sentinel sentinels g1": "ip\n10.0.0.2\n",
		"sentinel sentinels g2": "ip\n10.0.0.1\n",
	} {
		if got := strings.ReplaceAll(cli(t, addr, "", strings.Fields(args)...), "\r", ""); !strings.Contains(got, want) {
			t.Errorf("redis-cli %s: %q, want %q in it", args, got, want)
		}
	}
}

// TestElectionOfOneGroup checks that a group without a master delays only its own
// clients. It may delay the list of all groups only until the hold time has passed.
func TestElectionOfOneGroup(t *testing.T) {
	const hold = 300 * time.Millisecond
	_, g2, _, addr := twoGroups(t, hold)
	g2.Elect()
	w := dial(t, addr)
	for began := time.Now(); time.Since(began) < patience; {
		asked := time.Now()
		w.send(cmd("SENTINEL get-master-addr-by-name g1") + cmd("SENTINEL masters") + cmd("PING"))
		if got := readTo(t, w, "+PONG\r\n"); !strings.HasPrefix(got, raw(`*2 "10.0.0.1" "6379"`)) || !strings.Contains(got, "o_down,master") {
			t.Fatalf("%q", got)
		}
		if time.Since(asked) < hold {
			return // the list no longer waits for g2
		}
	}
	t.Error("the list of masters still waits for g2")
}

func readTo(t *testing.T, w *rawClient, end string) string {
	t.Helper()
	var got strings.Builder
	for buf := make([]byte, 4096); !strings.HasSuffix(got.String(), end); {
		n, err := w.Read(buf)
		if err != nil {
			t.Fatalf("%q, then %v", got.String(), err)
		}
		got.Write(buf[:n])
	}
	return got.String()
}

// TestOneGroupStale checks that the port looks dead to clients of a group whose
// view is stale, and serves the others.
func TestOneGroupStale(t *testing.T) {
	g1, g2, srv, addr := twoGroups(t, -1)
	before := dial(t, addr)
	before.send(cmd("SUBSCRIBE +switch-master"))
	before.want(`*3 "subscribe" "+switch-master" :1`)
	g2.Change(func(v *failover.View) { v.Fresh = false })
	if got := before.ends(); got != "" {
		t.Errorf("an earlier subscriber got %q", got)
	}
	w := dial(t, addr)
	w.send(cmd("PING") + cmd("SENTINEL get-master-addr-by-name g2"))
	if got := w.ends(); got != "+PONG\r\n" {
		t.Errorf("a client of g2 got %q", got)
	}
	w = dial(t, addr)
	w.send(cmd("SENTINEL get-master-addr-by-name g1") + cmd("ROLE") + cmd("SUBSCRIBE +switch-master"))
	w.want(`*2 "10.0.0.1" "6379" *2 "sentinel" *1 "g1" *3 "subscribe" "+switch-master" :1`)
	srv.closeStale(time.Now())
	g1.Run("n2")
	w.want(`*3 "message" "+switch-master" "g1~10.0.0.1~6379~10.0.0.2~6379"`)
}
