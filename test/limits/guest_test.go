package limits

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
)

var (
	guestMiB   = flag.Int64("guest-mib", 512, "give each node of TestGuest this much memory")
	guestOnly  = flag.String("guest-only", "", "run only the situations of TestGuest that match this `regexp`, after the start")
	guestFiles = flag.Int("guest-files", 0, "tell TestGuest that it is inside the guest, and how many files the store has")
)

// guestData is the directory in which the guest finds the data of a full node.
const guestData = "/full"

// guestSituations has fewer calls than situations, because the guest is much slower.
var guestSituations = []situation{
	{"large readers", (*fullCluster).goReaders},
	{"other readers", (*fullCluster).otherReaders},
	{"large writers", func(f *fullCluster) { f.goWriters(10) }},
	{"backup", func(f *fullCluster) { f.check(f.db.Backup(f.ctx, io.Discard)) }},
	{"snapshot", (*fullCluster).join},
}

// TestGuest checks that a kernel that enforces the limit of memory doesn't kill a full node. It
// fills the node on this machine, and then runs itself again in a guest.
func TestGuest(t *testing.T) {
	if *guestFiles > 0 {
		testInGuest(t)
		return
	}
	need.Tier(t, need.Long)
	need.Linux(t, "the guest's programs")
	if runtime.GOARCH != "amd64" {
		t.Skip("the guest runs only programs for amd64")
	}
	g := newGuest(t)
	doozerd := testedDoozerd(t)
	g.addProgram(doozerd, "doozerd")

	memory := *guestMiB * mib
	f := &fullCluster{node: start(t, container(t, doozerd, memory), 1), memory: memory, value: make([]byte, smallValue)}
	f.fill()
	f.lengthenLog()
	f.Kill()
	f.check(os.Rename(f.DataDir(), filepath.Join(g.root, guestData)))
	g.run(memory, "-test.v", "-test.timeout=1h", "-test.run=^TestGuest$",
		fmt.Sprint("-guest-mib=", *guestMiB), fmt.Sprint("-guest-files=", f.files), "-guest-only="+*guestOnly)
}

// lengthenLog rewrites random files for most of the way from one checkpoint to the next. A node
// that applies such a log at its start has many holes in its heap, and so little room.
func (f *fullCluster) lengthenLog() {
	random := rand.New(rand.NewPCG(1, 1))
	for last := f.metric("doozer_index_checkpoint"); f.metric("doozer_index_checkpoint") == last; {
		f.rewriteRandom(random, 1024)
	}
	for range 80 {
		f.rewriteRandom(random, 1024)
	}
}

// rewriteRandom rewrites count data files in one transaction.
func (f *fullCluster) rewriteRandom(random *rand.Rand, count int) {
	var txn client.Txn
	stride := f.files / count
	for i := range count {
		txn.Do = append(txn.Do, client.SetOp(dataFile(i*stride+random.IntN(stride)), f.value))
	}
	_, err := f.db.Txn(f.ctx, txn)
	f.check(err)
}

// testInGuest starts the full node, and runs the situations. See testdata/guest/init.
func testInGuest(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Binary: "/bin/limited-doozerd", Nodes: 1, Etcd: true, NoStart: true})
	n := c.Node("a")
	if err := os.Rename(guestData, n.DataDir()); err != nil {
		t.Fatal(err)
	}
	n.Move()
	observe(t, "start", func() {
		n.Start()
		awaitReady(n)
	})
	f := &fullCluster{node: leaderOf(t, c), value: make([]byte, smallValue), files: *guestFiles}
	only := regexp.MustCompile(*guestOnly)
	for _, s := range guestSituations {
		if only.MatchString(s.name) {
			observe(t, s.name, func() { s.run(f) })
		}
	}
}

// awaitReady waits until n is ready or has exited. WaitReady would ask too often, and give up too
// soon: the guest needs two seconds for each MiB of a snapshot.
func awaitReady(n *testbed.Node) {
	for n.Running() {
		if code, _ := n.Web("/readyz"); code == http.StatusOK {
			return
		}
		time.Sleep(time.Second)
	}
}

// observe runs a situation, and checks the control groups of both nodes meanwhile.
func observe(t *testing.T, situation string, run func()) {
	if t.Failed() {
		return
	}
	defer watchGroup(t, situation, "b")()
	defer watchGroup(t, situation, "a")()
	run()
}

// codeMemory is the page cache that a node needs for its own code. With less, it mostly waits for
// the disk, and only chance decides whether the kernel kills it.
const codeMemory = 16 * mib

// watchGroup samples the memory that the kernel can't reclaim from a node, until check is called.
func watchGroup(t *testing.T, situation, name string) (check func()) {
	began := time.Now()
	before := groupCounts(t, name)
	var now map[string]int64
	var peak int64
	sample := func() {
		now = groupCounts(t, name)
		peak = max(peak, now["anon"]+now["sock"]+now["kernel"]-now["slab_reclaimable"])
		if now["oom_kill"] > 0 {
			fmt.Printf("%s: node %s is out of memory, and the kernel has killed it\n", situation, name)
			os.Exit(1) // the callers would retry for minutes
		}
	}
	stop := every(t, 250*time.Millisecond, sample)
	return func() {
		stop()
		sample()
		if peak == 0 {
			return
		}
		t.Logf("%s, node %s: %v; peak %d MiB; %d waits for mapped pages; %d MiB read", situation, name,
			time.Since(began).Round(time.Second), peak/mib, now["pgmajfault"]-before["pgmajfault"], (now["rbytes"]-before["rbytes"])/mib)
		if peak+codeMemory > *guestMiB*mib {
			t.Errorf("%s: node %s is out of memory for its code", situation, name)
		}
	}
}

// groupCounts returns the counters of a node's control group.
func groupCounts(t *testing.T, node string) map[string]int64 {
	counts := map[string]int64{}
	for _, file := range []string{"memory.stat", "memory.events", "io.stat"} {
		text, err := os.ReadFile(filepath.Join("/sys/fs/cgroup", node, file))
		if err != nil {
			t.Error(err)
		}
		words := strings.Fields(strings.ReplaceAll(string(text), "=", " "))
		for i := len(words) - 1; i > 0; i -= 2 { // io.stat begins with the device
			counts[words[i-1]], _ = strconv.ParseInt(words[i], 10, 64)
		}
	}
	return counts
}

// goReaders reads four values of 1 MiB from each of many programs.
func (f *fullCluster) goReaders() {
	clients, closeAll := f.programs(many)
	defer closeAll()
	f.serves("Go clients", many, func(ctx context.Context, i int) (err error) {
		for k := 0; k < 4 && err == nil; k++ {
			_, err = clients[i].Get(ctx, largeFile(i+k))
		}
		return err
	})
}

// otherReaders reads about 1 MiB in each of the other ways.
func (f *fullCluster) otherReaders() {
	f.serves("gRPC", many, f.rpc(getMethod, &doozerpb.GetRequest{Path: largeFile(0)}))
	page := &doozerpb.ListRequest{Glob: "/data/*", Values: true, Limit: 1000}
	f.serves("pages", many, f.do(encode(&doozerpb.Request{TimeoutMs: uint32(patience.Milliseconds()), Op: &doozerpb.Request_List{List: page}})))
	f.serves("HTTP", many, f.web("GET", "/v1/files"+largeFile(0), nil))
	f.serves("etcd", many, retrying(f.rpc(rangeMethod, &pb.RangeRequest{Key: []byte("/0")})))
}

// join adds a node, which needs a snapshot.
func (f *fullCluster) join() {
	n := f.cluster.Join("b")
	awaitReady(n)
	f.awaitLog(n, "snapshot installed")
	f.cluster.WaitEqual(patience)
}
