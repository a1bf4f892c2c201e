package access

import (
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
)

func TestDoubtfulRules(t *testing.T) {
	program.OnCluster(t, doozertest.Options{Keys: true}, func(t *testing.T, n *clitest.Node) {
		n.Addr = n.Cluster.URI()
		for _, step := range []clitest.Step{
			{Line: "access add a --token --read '/etcd/**' --except /etcd/password"},
			{Line: "access show a", Stdout: `.*except /etcd/password\n.*`},
			{Line: "access add a --except /etcd/secret,keys", Status: cli.StatusUsage, Stderr: `.*has a comma.*'/etcd/secret\?keys'.*`},
			{Line: "set /ctl/access/old 'read /a,b'"},
			{Line: "access add old --read /c"},
			{Line: "access add a --except /password", Stderr: `[^\n]*excepts nothing[^\n]*\n`},
			{Line: "access add a --session --except /session/secret", Status: cli.StatusUsage, Stderr: ".*would stay readable.*"},
			{Line: "access add a --read /other"},
			{Line: "access add a --write /etcd/limit", Stderr: ".*matches no etcd key.*'/etcd/limit='.*"},
			{Line: "access add a --write '/etcd/é/**'", Stderr: ".*matches no etcd key.*'/etcd/%C3%A9/.*"},
			{Line: "access add a --write /etcd/size= --write '/etcd/%/vault/**'"},
			{Line: "access add b --token --read '/a\nadmin'", Status: cli.StatusUsage},
		} {
			step.On(t, n)
		}
	})
}
