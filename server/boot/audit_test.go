package boot

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/audit"
)

// TestAuditOfANode checks that the audit contains connections with their keys, and
// changes of rules, but no values.
func TestAuditOfANode(t *testing.T) {
	dir := t.TempDir()
	key, path := filepath.Join(dir, "key"), filepath.Join(dir, "audit")
	if err := keys.Init(dir, key, []keys.Member{{Name: "a", Host: "127.0.0.1", Client: "127.0.0.1:1", Peer: "127.0.0.1:2"}}); err != nil {
		t.Fatal(err)
	}
	n, err := Start(Config{
		NodeFile: filepath.Join(dir, keys.NodeFile("a")), DataDir: filepath.Join(dir, "data"),
		Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "false", Audit: path,
	})
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.Open(t.Context(), "doozer:?ca="+n.Addr()+"&key="+key)
	if err == nil {
		_, err = c.Set(t.Context(), "/ctl/access/web", []byte("read /secret-value"))
	}
	if err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
	n.Stop(t.Context())
	text := read(t, path)
	for _, want := range []string{
		`"event":"connect","identity":"admin","address":"127.0.0.1:`,
		`"key":"sha256:`,
		`"event":"rule","identity":"admin","path":"/ctl/access/web","rev":`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	if strings.Contains(text, "secret") {
		t.Errorf("a value is in\n%s", text)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// TestAuditFile checks log rotation, and that a file that can't be written does not
// block callers.
func TestAuditFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit")
	var log output.Buffer
	a := newAudit(path, slog.New(slog.NewTextHandler(&log, nil)))
	first := a.f
	a.recorder()(audit.Notice{Event: "first"})
	poll.Until(t, "the first event", func() bool { return strings.Contains(read(t, path), `"event":"first"`) })
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	a.reopen()
	poll.Until(t, "a new file", func() bool { _, err := os.Stat(path); return err == nil })
	a.recorder()(audit.Notice{Event: "second"})
	a.close()
	if text := read(t, path); !strings.Contains(text, `"event":"second"`) || strings.Contains(text, "first") || log.String() != "" {
		t.Errorf("after reopen: %s, log %s", text, log.String())
	}
	if first.Close() == nil || a.f.Close() == nil {
		t.Error("a file was left open")
	}

	path = filepath.Join(path, "below a file")
	a = newAudit(path, slog.New(slog.NewTextHandler(&log, nil)))
	for range 2 * auditQueue {
		a.recorder()(audit.Notice{})
	}
	a.close()
	if lost := a.dropped.Load(); lost != 2*auditQueue || !strings.Contains(a.warning(), path) || strings.Count(log.String(), "\n") != 1 {
		t.Errorf("%d lost, warning %q, log %s", lost, a.warning(), log.String())
	}
}

func TestAuditResumesAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit")
		const torn = `{"eve`
		var log output.Buffer
		a := newAudit(path, slog.New(slog.NewTextHandler(&log, nil)))
		if _, err := a.f.WriteString(torn); err != nil {
			t.Fatal(err)
		}
		a.f.Close() // so that the next write fails
		a.recorder()(audit.Notice{Event: "lost"})
		time.Sleep(auditRetry)
		a.recorder()(audit.Notice{Event: "written"})
		a.close()

		if text := read(t, path); !strings.HasPrefix(text, torn+"\n") || !strings.Contains(text, "written") {
			t.Errorf("want the torn line, and then the second notice:\n%s", text)
		}
		if a.warning() != "" || !strings.Contains(log.String(), "lines=1") {
			t.Errorf("want no warning, and one lost line in the log; got %q and\n%s", a.warning(), log.String())
		}
	})
}
