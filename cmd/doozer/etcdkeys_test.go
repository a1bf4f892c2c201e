package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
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
