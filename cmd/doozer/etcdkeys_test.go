package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/server/access"
)

func TestLogNamesTheEtcdCaller(t *testing.T) {
	program.OnCluster(t, doozertest.Options{Keys: true, Etcd: true}, func(t *testing.T, n *clitest.Node) {
		s := scene{t, n}
		n.Addr = n.Cluster.URI()
		clitest.Step{Line: "set /ctl/access/ann", Stdin: "write /etcd/**\ntoken " + access.HashToken("ann's")}.On(t, n)
		for range 2 {
			url := "http://" + n.Cluster.Leader().EtcdAddr() + "/v3/kv/put"
			req, err := http.NewRequest("POST", url, strings.NewReader(`{"key":"L2E="}`)) // the key /a
			s.must(err)
			req.Header.Set("Authorization", "ann's")
			res, err := n.Cluster.HTTPClient().Do(req)
			s.must(err)
			s.must(res.Body.Close())
			if res.StatusCode != http.StatusOK {
				t.Fatalf("put: %s, want 200", res.Status)
			}
		}
		clitest.Step{Line: "log /etcd/a=", Stdout: `( *\d+  \S+  ann  set  /etcd/a=  0\n){2}`}.On(t, n)
		clitest.Step{Line: "stat /etcd/a=", Stdout: `.*author: +ann\nmessage: +-\n.*`}.On(t, n)
	})
}

func TestTemplateThatMissesEtcdKeys(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		name := filepath.Join(t.TempDir(), "t")
		scene{t, n}.must(os.WriteFile(name, []byte(`{{range find "/etcd/*/addr"}}{{end}}`), 0o600))
		clitest.Step{Line: "render --once " + name + " " + name + ".out", Stderr: `.*want '/etcd/\*/addr='.*`}.On(t, n)
	})
}

// A command that keeps a key's value also keeps its lease.
func TestKeysKeepTheirLease(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/etcd/app/limit=", "10")
		n.Write(t, "/plain/leader=", "b")
		_, err := n.DB.Set(t.Context(), "/etcd/app/leader=", []byte("a"), client.Message(etcdfile.LeaseMessage("ann", etcdfile.Meta{Lease: 7})))
		scene{t, n}.must(err)
		rev := currentRev(t, n.DB)
		for _, line := range []string{
			"cp /etcd/app/leader= /etcd/b=", "cp /plain/leader= /etcd/app/leader=", "mv /etcd/app/leader= /etcd/b=", "mv /etcd/app /etcd/new",
			"touch /etcd/app/leader=", "edit /etcd/app/leader=",
		} {
			clitest.Step{Line: line, Status: cli.StatusError, Stderr: ".*/etcd/app/leader= is an etcd key with a lease.*"}.On(t, n)
		}
		clitest.Step{Line: "cp -r /plain /etcd/app", Stderr: ".*omitted 1 file.*"}.On(t, n)
		if currentRev(t, n.DB) != rev {
			t.Error("a file was written")
		}
		clitest.Step{Line: "cp -r /etcd/app /etcd/copy", Stderr: ".*omitted 1 file.*"}.On(t, n)
		clitest.Step{Line: "ls /etcd/copy", Stdout: "limit=\n"}.On(t, n)
	})
}
