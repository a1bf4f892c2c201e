package main

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	doozerpb "github.com/doozer-store/doozer/proto"
)

func TestRegistryLsReadsEachServiceOnce(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/service/db/a", `{"v":1,"addr":"h:5432"}`)
		n.Write(t, "/service/web/a", `{"v":1,"addr":"h:80"}`)
		n.Write(t, "/service/web/b", `{"v":1,"addr":"h:81 backup"}`)
		n.Write(t, "/service/web/notes", "not an instance")
		var reads atomic.Int32
		n.Intercept(func(message any) {
			if req, ok := message.(*doozerpb.Request); ok {
				message = req.GetList()
			}
			if req, ok := message.(interface{ GetGlob() string }); ok && strings.HasPrefix(req.GetGlob(), "/service/") {
				reads.Add(1)
			}
		})
		clitest.Step{
			Line:   "registry ls",
			Stdout: `SERVICE [^\n]*\ndb +h:5432 [^\n]*\nweb +h:80 [^\n]*\n`,
			Stderr: `[^\n]*readers skip /service/web/b, because the address "h:81 backup" [^\n]*\n`,
		}.On(t, n)
		if got := reads.Load(); got != 1 {
			t.Errorf("got %d reads of two services, want 1 for both", got)
		}
	})
}

// cancelingWriter ends a command at its first output.
type cancelingWriter struct {
	text   strings.Builder
	cancel func()
}

func (w *cancelingWriter) Write(p []byte) (int, error) {
	w.cancel()
	return w.text.Write(p)
}

func TestRegistryWatchNamesSkippedFiles(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/service/web/a", `{"v":1,"addr":"h:80"}`)
		n.Write(t, "/service/web/b", `{"addr":"h:81"}`)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var stdout strings.Builder
		stderr := &cancelingWriter{cancel: cancel}
		n.Run(ctx, []string{"-a", n.Addr, "registry", "ls", "--watch", "web"}, nil, strings.NewReader(""), &stdout, stderr)
		if stdout.String() != "h:80\n" || !strings.Contains(stderr.text.String(), "readers skip /service/web/b") {
			t.Errorf("stdout %q, stderr %q", &stdout, &stderr.text)
		}
	})
}
