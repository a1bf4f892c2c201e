package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// logLines matches a log with one change of each path.
func logLines(paths ...string) (expr string) {
	for _, path := range paths {
		expr += `[^\n]* ` + path + ` [^\n]*\n`
	}
	return expr
}

// takeLocks writes the changes of count runs of a lock.
func takeLocks(t *testing.T, n *clitest.Node, count int) {
	var sets, dels []client.Op
	for i := range count {
		session := fmt.Sprintf("/session/%032x", i)
		entry := fmt.Sprintf("/lock/cron/e/%032x-1", i)
		sets = append(sets, client.SetOp(session, []byte(`{"v":1,"ttl_ms":15000}`)), client.SetOp(entry, nil))
		dels = append(dels, client.DelOp(entry), client.DelOp(session))
	}
	transact(t, n, sets...)
	transact(t, n, dels...)
}

func TestBareLogRecognizesFileBeforeLargeValue(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/redis/cache/master", "db1") // only its path looks like live state
		n.Write(t, "/large", strings.Repeat("x", 100_000))
		step := clitest.Step{Line: "log -n 2", Stdout: logLines("/redis/cache/master") + logLines("/large")}
		step.On(t, n)
	})
}

func TestBareLogShowsDeletionOfOldFile(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/redis/cache/master", "db1") // only its path looks like live state
		takeLocks(t, n, 300)
		n.Write(t, "/app/limit", "500")
		transact(t, n, client.DelOp("/redis/cache/master"))
		n.Write(t, "/sequence/ids", "7")
		transact(t, n, client.DelOp("/sequence/ids"))
		step := clitest.Step{Line: "log -n 1", Stdout: logLines("/redis/cache/master"), Stderr: ".*this omits.*"}
		step.On(t, n)
	})
}

func TestBareLogOmitsLiveState(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		const hint = `doozer: log: this omits live state[^\n]*: doozer -a \S+ log '/\*\*' -n \d+`
		stderrOf(t, n, "access add app --write '/app/**' --read '/lock/**' --out app.key")
		first := n.Write(t, "/app/limit", "500")
		n.Write(t, "/sequence/ids", "7")
		n.Write(t, "/redis/cache/master", "db1") // only its path looks like live state
		stderrOf(t, n, "set /etcd/leader= a -m 'etcd v1 l5f by patroni'")
		transact(t, n, client.DelOp("/etcd/leader="), client.DelOp("/redis/cache/master"))
		takeLocks(t, n, 300)
		limit := logLines("/app/limit")
		master := logLines("/redis/cache/master")
		for _, step := range []clitest.Step{
			{Line: "log", Stdout: "(" + logLines("/padding") + ")*" + logLines("/ctl/access/app") + limit + master + master, Stderr: hint + "\n"},
			{Line: "log -n 2 --local", Stdout: master + master, Stderr: "local read.*" + hint + " --local\n"},
			{Line: "log -n 4294967295", Stdout: ".*" + limit + master + master, Stderr: hint + "\n"},
			{Line: "log -n 3 --values", Stdout: limit + "    500\n" + master + "    db1\n" + master, Stderr: hint + " --values\n"},
			{Line: fmt.Sprint("log --from ", first), Stdout: limit + logLines("/sequence/ids") + master + ".*"},
			{Line: fmt.Sprint("log -n 1 --to ", first), Stdout: limit},
			{Line: "-a app.key log", Stdout: limit, Stderr: ".*looking only at.*this omits.*"},
			{Line: fmt.Sprint("log ", first+1), Stdout: logLines("/sequence/ids")},
			{Line: "log '/**' -n 20", Stdout: "(" + logLines(`/(lock|session)/\S+`) + "){20}"},
			{Line: "log -o json", Stdout: `([^\n]*"/(lock|session)/[^\n]*\n){20}`},
		} {
			step.On(t, n)
		}
	})
}

func TestBareLogSaysHowToSeeAll(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		stderrOf(t, n, "access add app --read '/lock/**' --read '/sequence/**' --out app.key")
		takeLocks(t, n, 2)
		last := n.Write(t, "/sequence/ids", "7")
		n.Write(t, "/sequence/later", "1")
		warning := stderrOf(t, n, fmt.Sprint("-a app.key log -n 1 --to ", last))
		_, advice, _ := strings.Cut(strings.TrimSpace(warning), "name a path: doozer ")
		locks, sequences, ok := strings.Cut(advice, "; doozer ")
		if !ok || !strings.HasPrefix(locks, "-a 'app.key' ") {
			t.Fatalf("the warning is %q, want a command with the key for each directory", warning)
		}
		clitest.Step{Line: locks, Stdout: logLines(`/lock/\S+`)}.On(t, n)
		clitest.Step{Line: sequences, Stdout: logLines("/sequence/ids")}.On(t, n)
	})
}
