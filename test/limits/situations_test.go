package limits

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/store"
)

// many is the number of programs that write or read at once.
const many = 100

// programs returns a Go client for each of count programs.
func (f *fullCluster) programs(count int) (clients []*client.Client, closeAll func()) {
	for range count {
		clients = append(clients, f.cluster.Client(client.WithTimeout(patience)))
	}
	return clients, func() {
		for _, c := range clients {
			c.Close()
		}
	}
}

// retrying returns a call that repeats c while the node is busy, as the Go client does.
func retrying(c call) call {
	return func(ctx context.Context, i int) error {
		for {
			err := c(ctx, i)
			if err == nil || !busy.MatchString(err.Error()) || sleep.For(ctx, time.Second) != nil {
				return err
			}
		}
	}
}

// goWriters writes three values of 1 MiB from each of count programs.
func (f *fullCluster) goWriters(count int) {
	value := make([]byte, store.DefaultMaxValue)
	clients, closeAll := f.programs(count)
	defer closeAll()
	f.serves("Go clients", count, func(ctx context.Context, i int) (err error) {
		for k := 0; k < 3 && err == nil; k++ {
			_, err = clients[i].Set(ctx, largeFile(i+k), value)
		}
		return err
	})
}

// largeWriters writes values of 1 MiB from many programs, and then through the other ports at once.
func (f *fullCluster) largeWriters() {
	f.goWriters(many)
	value := make([]byte, store.DefaultMaxValue)
	ways := []call{
		f.rpc(setMethod, &doozerpb.SetRequest{Path: largeFile(0), Value: value}),
		f.web("PUT", "/v1/files"+largeFile(0), value),
		f.rpc(pb.KV_Put_FullMethodName, &pb.PutRequest{Key: []byte("/0"), Value: value}),
	}
	f.serves("gRPC, HTTP and etcd", len(ways)*many, retrying(func(ctx context.Context, i int) error {
		return ways[i%len(ways)](ctx, i/len(ways))
	}))
}

// largestRequest sends a transaction with the most parts, and with the most bytes that a full
// store accepts.
func (f *fullCluster) largestRequest() {
	txn := sets(store.MaxTxnParts, dataFile)
	for _, op := range txn.Ops {
		op.Value = []byte(strings.Repeat("v", 80))
		txn.Conditions = append(txn.Conditions, &doozerpb.Condition{Path: op.Path, If: &doozerpb.If{Rev: 1}})
	}
	txn.Conditions[0].Path = smallFile // so the store stays as it is
	for name, c := range map[string]call{"Txn": f.rpc(txnMethod, txn), "Do": f.doTxn(encode(txn))} {
		f.refuses(name, 3, smallFile, c)
	}
}

// plans asks for the largest plans of the web UI, and for larger ones, from many callers at once.
func (f *fullCluster) plans() {
	change := func(count int, path func(int) string, size int) (rev int64) {
		var txn client.Txn
		value := []byte(strings.Repeat("v", size))
		for i := range count {
			txn.Do = append(txn.Do, client.SetOp(path(i), value))
		}
		rev, err := f.db.Txn(f.ctx, txn)
		f.check(err)
		return rev
	}
	for _, mibs := range []int{3, 7} { // a node of 512 MiB refuses the undo of the latter
		large := change(mibs, largeFile, store.DefaultMaxValue)
		data := change(mibs*mib/len(f.value), dataFile, len(f.value))
		for _, query := range []string{
			fmt.Sprint("undo=", large), fmt.Sprint("undo=", data), fmt.Sprint("path=/etcd&to=", large-1), fmt.Sprint("path=/&partial&to=", large-30),
		} {
			plan := f.web("GET", "/v1/plan?"+query, nil)
			f.accepts(query, many, plan)
			f.serves(query+", retried", 8, retrying(plan))
		}
		f.rewrite(int64(mibs) * mib)
		_, err := f.create(largeFiles, largeFile, make([]byte, store.DefaultMaxValue))
		f.check(err)
	}
}

// largeReaders reads large files and lists on all ports at once, beside readers that have stalled.
func (f *fullCluster) largeReaders() {
	get := &doozerpb.GetRequest{Path: largeFile(0)}
	stalled, leave := context.WithCancel(f.ctx)
	defer leave()
	open := f.open(getMethod, same(encode(get)))
	for i := range many {
		_, err := open(stalled, i)
		f.check(err)
	}
	clients, closeAll := f.programs(many)
	defer closeAll()
	ways := []call{
		func(ctx context.Context, i int) error {
			_, err := clients[i].Get(ctx, largeFile(i))
			return err
		},
		f.rpc(listMethod, &doozerpb.ListRequest{Glob: "/etcd/*", Values: true}),
		f.web("GET", "/v1/files"+largeFile(0), nil),
		f.rpc(rangeMethod, allKeys()),
	}
	f.serves("Go, gRPC, HTTP and etcd", len(ways)*many, retrying(func(ctx context.Context, i int) error {
		return ways[i%len(ways)](ctx, i/len(ways))
	}))
}

// stalledBackup replaces all data while a reader has stopped after the start of a backup.
func (f *fullCluster) stalledBackup() {
	ctx, leave := context.WithCancel(f.ctx)
	defer leave()
	stream, err := f.open(doozerpb.Operator_Backup_FullMethodName, same(nil))(ctx, 0)
	f.check(err)
	f.check(stream.RecvMsg(nil))
	f.rewrite(f.memory / 2)
}

// busyBackup reads a backup while writes replace the data.
func (f *fullCluster) busyBackup() {
	defer f.keepRewriting()()
	f.check(f.db.Backup(f.ctx, io.Discard))
}

// follower returns a node that gets no calls.
func (f *fullCluster) follower() *testbed.Node {
	return f.cluster.Others(f.Node, f.cluster.Leader())[0]
}

// awaitLog waits until n has logged text since its last start.
func (f *fullCluster) awaitLog(n *testbed.Node, text string) {
	testbed.Eventually(f.t, patience, fmt.Sprintf("node %s logs %q", n.Name, text), func() (bool, string) {
		if !n.Running() {
			f.t.Fatalf("node %s has died", n.Name)
		}
		return strings.Contains(n.Output(), text), n.Tail(1)
	})
}

// repair deletes the checkpoint of a running node, which then writes it again from memory.
func (f *fullCluster) repair() {
	defer f.keepRewriting()()
	state := filepath.Join(f.DataDir(), datadir.StateFile)
	f.check(os.Remove(state))
	testbed.Eventually(f.t, patience, "the checkpoint is back", func() (bool, string) {
		f.checkAlive()
		_, err := os.Stat(state)
		return err == nil, fmt.Sprint(err)
	})
}

// forget makes all nodes write their files again.
func (f *fullCluster) forget() {
	defer f.keepRewriting()()
	f.set(store.ForgetFile, []byte(smallFile))
	for _, n := range f.cluster.Nodes() {
		f.awaitLog(n, "removed the forgotten past")
	}
}

// startNode starts n under the monitor, and waits until it serves.
func (f *fullCluster) startNode(n *testbed.Node) {
	n.Start()
	f.monitor.follow(n.Name, n.Pid())
	f.awaitLog(n, "msg=serving")
}

// restart starts a node after a crash.
func (f *fullCluster) restart() {
	n := f.follower()
	n.Kill()
	f.startNode(n)
}

// replaceLogs writes until the running nodes have dropped their present logs. A node keeps its log
// back to the checkpoint before the last.
func (f *fullCluster) replaceLogs() {
	defer f.keepRewriting()()
	for range 2 {
		before, err := f.db.Status(f.ctx)
		f.check(err)
		testbed.Eventually(f.t, patience, "the running nodes have new checkpoints", func() (bool, string) {
			now, err := f.db.Status(f.ctx)
			f.check(err)
			return slices.EqualFunc(before, now, func(before, now client.NodeStatus) bool {
				return !before.Reachable || now.CheckpointIndex > before.LastIndex
			}), fmt.Sprintf("%+v", now)
		})
	}
}

// snapshot returns a node to the cluster after the others have dropped the log that it needs.
func (f *fullCluster) snapshot() {
	n := f.follower()
	n.Kill()
	f.replaceLogs()
	f.startNode(n)

	var longest time.Duration
	local := doozerpb.NewDoozerClient(f.dial(n.Addr()))
	stopReads := every(f.t, 10*time.Millisecond, func() {
		ctx, cancel := context.WithTimeout(f.ctx, patience)
		defer cancel()
		began := time.Now()
		if _, err := local.Get(ctx, &doozerpb.GetRequest{Path: smallFile, Local: true}); err != nil {
			f.t.Errorf("a local read during the snapshot: %v", err)
		}
		longest = max(longest, time.Since(began))
	})
	stopProbes := every(f.t, 100*time.Millisecond, func() {
		if code, body := n.Web("/livez"); code != http.StatusOK {
			f.t.Errorf("/livez during the snapshot: %d %s", code, body)
		}
		if err := httpCall(n.EtcdAddr(), "GET", "/livez", nil)(f.ctx, 0); err != nil {
			f.t.Errorf("/livez of the etcd port during the snapshot: %v", err)
		}
	})
	f.awaitLog(n, "snapshot installed")
	stopProbes()
	stopReads()
	f.t.Logf("node %s has served nothing for %v", n.Name, longest.Round(10*time.Millisecond))
}

// restore runs the operator's tools with the memory of a node.
func (f *fullCluster) restore() {
	dir := f.t.TempDir()
	backup := filepath.Join(dir, "backup")
	file, err := os.Create(backup)
	f.check(err)
	f.check(errors.Join(f.db.Backup(f.ctx, file), file.Close()))
	f.runTool("restore", "--from", backup, "--data-dir", filepath.Join(dir, "restored"))
}

// recover inspects the directories of all nodes, which combines them. It ends the cluster.
func (f *fullCluster) recover() {
	args := []string{"recover"}
	for _, n := range f.cluster.Nodes() {
		n.Term()
		args = append(args, "--data-dir", n.DataDir())
	}
	f.runTool(args...)
}

// runTool runs a command of doozerd under the monitor.
func (f *fullCluster) runTool(args ...string) {
	var log strings.Builder
	cmd := exec.CommandContext(f.ctx, f.doozerd, args...)
	cmd.Stderr = &log
	f.check(cmd.Start())
	f.monitor.follow(args[0], cmd.Process.Pid)
	if err := cmd.Wait(); err != nil {
		f.t.Errorf("doozerd %s: %v: %.300s", args[0], err, &log)
	}
}
