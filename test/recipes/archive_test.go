package recipes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// archiveDir and stampFile are the recipe's files, relative to the directory of the stage.
const (
	archiveDir = "var/lib/doozer-archive"
	stampFile  = "var/lib/copy.stamp"
)

// copyTest is the state of TestArchiveCopy.
type copyTest struct {
	*stage
	// The commands of the page. restore downloads and verifies the copy first.
	upload, restore string
	// onUpload is called in the middle of each upload. If it returns true, the upload breaks off.
	onUpload atomic.Pointer[func() bool]

	mu      sync.Mutex
	written []write // guarded by mu; write i has set /count to i
}

// write is a transaction that the store has acknowledged.
type write struct {
	rev int64
	at  time.Time
}

// TestArchiveCopy copies an archive to SeaweedFS while a client writes, and kills the copy during
// its uploads. Then it loses the archive and the node, and restores from the bucket.
func TestArchiveCopy(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "rclone")
	need.Program(t, "weed")
	c := newCopyTest(t)
	web := loopback.Addr(t)
	archiver := "doozer archive " + archiveDir + " --every 10s --copy-stamp " + stampFile + " --web " + web
	stopArchiver := c.start(archiver)
	stopWriting := c.keepWriting()
	c.awaitArchived()
	c.run("cp -r " + archiveDir + " older")
	c.run(c.upload)
	c.checkBucket(c.stamp())

	for round := range 8 {
		if round%2 == 0 { // the changes continue in a new file
			stopArchiver()
			stopArchiver = c.start(archiver)
		}
		c.awaitArchived()
		c.killDuringUpload(1 + round/2%2)
		c.checkBucket(c.stamp())
		if round%3 == 2 {
			c.uploadWhileItGrows()
			c.checkBucket(c.stamp())
		}
	}

	// The lag grows until a run succeeds.
	c.run("touch -d '1 hour ago' " + stampFile)
	if got := c.lag(web); got < time.Hour {
		t.Errorf("the lag of an old copy is %v", got)
	}
	c.run(c.upload)
	if got := c.lag(web); got >= time.Hour {
		t.Errorf("the lag of a new copy is %v", got)
	}
	stopArchiver()
	stopWriting()
	complete := c.stamp()
	last := c.checkBucket(complete)

	const contents = "rclone lsf --format ps --exclude '*.mark' -R offsite:doozer"
	before := c.run(contents)
	c.run("rm " + archiveDir + "/*; ! " + c.upload)
	c.run("cp older/* " + archiveDir + "; ! " + c.upload)
	if after := c.run(contents); after != before {
		t.Errorf("an emptied and an older archive changed the bucket from\n%s\nto\n%s", before, after)
	}

	// A new cluster takes the place of the lost one.
	c.node.Kill()
	c.node.Wipe()
	c.node.Restart()
	c.run("rm -r older " + archiveDir)
	stopArchiver = c.start(archiver)
	c.until("rev ", c.output("doozer archive --list "+archiveDir))
	stopArchiver()
	c.run(c.upload)
	c.checkRestore(last, complete)
}

// newCopyTest starts a node and the storage, and reads the recipe.
func newCopyTest(t *testing.T) *copyTest {
	c := &copyTest{stage: newStageFor(t, "backup.md", testbed.Options{Nodes: 1})}
	script, err := os.ReadFile("../../packaging/systemd/doozer-archive-copy")
	if err != nil {
		t.Fatal(err)
	}
	c.write("bin/doozer-archive-copy", string(script))
	// With an endpoint and a key, rclone contacts nothing else.
	c.setup += "unset ${!AWS_@} ${!RCLONE_@}; export TMPDIR=$PWD no_proxy='*' NO_PROXY='*'\n"
	self, err := c.cluster.Client().Self(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c.write("etc/doozer/rclone.conf", rcloneConfig(t, c.startStorage()))
	r := c.open("Copy the archive to object storage", "de6067969417cb7f4733b084475ba944", fmt.Sprintf("%x", self.ClusterID))
	c.setup += r.commands[0] + "\n"
	c.upload, c.restore = r.commands[1], r.commands[3]
	const createBucket = "echo x | RCLONE_CONFIG_OFFSITE_NO_CHECK_BUCKET=false rclone rcat --low-level-retries 1 offsite:doozer/probe"
	c.until("stored", c.output(createBucket+" && echo stored"))
	c.run("rclone deletefile offsite:doozer/probe")
	return c
}

// rcloneConfig returns the rclone.conf of docs/deployment.md, with another endpoint.
func rcloneConfig(t *testing.T, endpoint string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/deployment.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "/etc/doozer/rclone.conf <<'END'\n")
	config, _, _ := strings.Cut(rest, "END\n")
	const example = "https://s3.example.com"
	if !strings.Contains(config, example) {
		t.Fatalf("docs/deployment.md has no rclone.conf for %s", example)
	}
	return strings.Replace(config, example, endpoint, 1)
}

// startStorage starts SeaweedFS, and returns the URL of a proxy for it that calls onUpload.
func (c *copyTest) startStorage() string {
	addr := loopback.Addr(c.t)
	host, port, _ := net.SplitHostPort(addr)
	c.write("s3.json", `{"identities": [{"name": "copy", "credentials": [{"accessKey": "KEY", "secretKey": "SECRET"}],
		"actions": ["Admin", "Read", "Write", "List"]}]}`)
	server := "weed -logtostderr server -dir var/lib -master.telemetry=false -master.peers none -volume.preStopSeconds 0 -volume.max 32" +
		" -filer -filer.localSocket filer.sock -s3 -s3.config s3.json -s3.localSocket s3.sock -s3.port.iceberg 0" +
		" -ip " + host + " -s3.port " + port
	for flag := range strings.FieldsSeq("s3.port.grpc filer.port filer.port.grpc master.port master.port.grpc volume.port volume.port.grpc") {
		_, port, _ := net.SplitHostPort(loopback.Addr(c.t))
		server += " -" + flag + " " + port
	}
	c.start(server)
	loopback.Await(c.t, addr)

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hook := c.onUpload.Load(); hook != nil && r.Method == http.MethodPut && r.ContentLength > 0 {
			half := io.LimitReader(r.Body, r.ContentLength/2)
			r.Body = io.NopCloser(io.MultiReader(half, breakpoint(*hook), r.Body))
		}
		proxy.ServeHTTP(w, r)
	}))
	c.t.Cleanup(front.Close)
	return front.URL
}

// breakpoint is an empty reader, which fails if the function returns true.
type breakpoint func() bool

func (b breakpoint) Read([]byte) (int, error) {
	if b() {
		return 0, errors.New("interrupted")
	}
	return 0, io.EOF
}

// keepWriting writes until stop is called.
func (c *copyTest) keepWriting() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	db := c.cluster.Client(client.WithTimeout(limit))
	var writing sync.WaitGroup
	writing.Go(func() {
		for i := 0; sleep.For(ctx, 20*time.Millisecond) == nil; i++ {
			ops := []client.Op{client.SetOp("/count", fmt.Append(nil, i)), client.SetOp(fmt.Sprint("/files/", i), []byte(rand.Text()))}
			rev, err := db.Txn(context.WithoutCancel(ctx), client.Txn{Do: ops})
			if err != nil {
				c.t.Error(err)
				return
			}
			c.mu.Lock()
			c.written = append(c.written, write{rev, time.Now()})
			c.mu.Unlock()
		}
	})
	stop = func() {
		cancel()
		writing.Wait()
	}
	c.t.Cleanup(stop)
	return stop
}

// lastWrite returns the number and the rev of the last write that was acknowledged before a time.
func (c *copyTest) lastWrite(before time.Time) (count int, rev int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, w := range c.written {
		if w.at.Before(before) {
			count, rev = i, w.rev
		}
	}
	return count, rev
}

// lastRange returns the newest part of the archive in dir, or the zero Range.
func (c *copyTest) lastRange(dir string) archive.Range {
	d, err := archive.Open(filepath.Join(c.dir, dir))
	if err != nil || len(d.Backups) == 0 {
		return archive.Range{}
	}
	all := d.Ranges()
	return all[len(all)-1]
}

// awaitArchived waits until the local archive has a change and a mark from after the call. A copy
// then has at least two files to upload.
func (c *copyTest) awaitArchived() {
	now := time.Now()
	_, rev := c.lastWrite(now)
	isNew := func(name string) bool {
		info, err := os.Stat(name)
		return err == nil && info.ModTime().After(now)
	}
	testbed.Eventually(c.t, limit, "the archive grows", func() (bool, string) {
		r := c.lastRange(archiveDir)
		marks, _ := filepath.Glob(filepath.Join(c.dir, archiveDir, "*.mark"))
		return r.To > max(r.From, rev) && slices.ContainsFunc(marks, isNew), fmt.Sprint(r)
	})
}

// killDuringUpload starts a copy, and kills all its processes in the middle of its nth upload.
func (c *copyTest) killDuringUpload(n int) {
	c.t.Helper()
	before := c.stamp()
	cmd := exec.Command("bash", "-c", c.setup+c.upload)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	var uploads atomic.Int64
	started := make(chan struct{})
	hook := func() bool {
		if uploads.Add(1) < int64(n) {
			return false
		}
		<-started
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		return true
	}
	c.onUpload.Store(&hook)
	defer c.onUpload.Store(nil)
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	close(started)
	if err := cmd.Wait(); uploads.Load() < int64(n) || !c.stamp().Equal(before) {
		c.t.Fatalf("after %d uploads, the copy has ended with %v, or has moved the stamp", uploads.Load(), err)
	}
}

// uploadWhileItGrows runs a copy whose first upload lasts until the archive has grown.
func (c *copyTest) uploadWhileItGrows() {
	c.t.Helper()
	wait := sync.OnceFunc(func() {
		to := c.lastRange(archiveDir).To
		testbed.Poll(limit, func() (bool, string) { return c.lastRange(archiveDir).To > to, "" })
	})
	hook := func() bool {
		wait()
		return false
	}
	c.onUpload.Store(&hook)
	defer c.onUpload.Store(nil)
	begun := c.lastRange(archiveDir).Until
	c.run("RCLONE_RETRIES=1 " + c.upload)
	if got := c.stamp(); got.Before(begun) {
		c.t.Errorf("the stamp is at %v, but the archive had reached %v", got, begun)
	}
}

func (c *copyTest) stamp() time.Time {
	c.t.Helper()
	info, err := os.Stat(filepath.Join(c.dir, stampFile))
	if err != nil {
		c.t.Fatal(err)
	}
	return info.ModTime()
}

// checkBucket checks that a download verifies, restores, and has all writes up to a time.
// It returns its last rev.
func (c *copyTest) checkBucket(complete time.Time) int64 {
	c.t.Helper()
	c.runAll([]string{"rm -rf archive data", c.restore})
	got := c.lastRange("archive").To
	if _, want := c.lastWrite(complete); got < want {
		c.t.Errorf("the copy ends at rev %d, but its stamp promises rev %d", got, want)
	}
	return got
}

// lag returns the metric of the archiver at addr.
func (c *copyTest) lag(addr string) time.Duration {
	c.t.Helper()
	page := get("http://" + addr + "/metrics")
	m := regexp.MustCompile(`(?m)^doozer_archive_copy_lag_seconds (\S+)`).FindStringSubmatch(page)
	if m == nil {
		c.t.Fatalf("the metric is missing:\n%s", page)
	}
	seconds, _ := strconv.ParseFloat(m[1], 64)
	return time.Duration(seconds) * time.Second
}

// checkRestore starts the node from the bucket. It must have whole transactions, up to a rev and
// a time.
func (c *copyTest) checkRestore(rev int64, complete time.Time) {
	c.t.Helper()
	if got := c.checkBucket(complete); got != rev {
		c.t.Errorf("the copy ends at rev %d, want %d", got, rev)
	}
	c.node.Kill()
	c.node.Wipe()
	if err := os.Rename(filepath.Join(c.dir, "data"), c.node.DataDir()); err != nil {
		c.t.Fatal(err)
	}
	c.node.Restart()
	c.until("ready", c.output("doozer check && echo ready"))
	count, err := strconv.Atoi(c.run("doozer get /count"))
	if want, _ := c.lastWrite(complete); err != nil || count < want {
		c.t.Errorf("the restored count is %d, %v; want at least %d", count, err, want)
	}
	if files := strings.Count(c.run("doozer ls /files"), "\n"); files != count+1 {
		c.t.Errorf("%d files were restored with the count %d", files, count)
	}
}
