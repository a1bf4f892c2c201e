package main

import (
	"regexp"
	"testing"

	"github.com/doozer-store/doozer/drill/cluster"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// members waits until the output of 'doozer cluster' matches want.
func members(c *cluster.Cluster, want string) {
	c.TB().Helper()
	re := regexp.MustCompile(`(?s:` + want + `)`)
	until(c, "the members are "+want, func() (bool, string) {
		inv := doozerAt(c.URI(), "", "cluster")
		return inv.Status == cli.StatusDone && re.MatchString(inv.Stdout.String()), inv.Stdout.String() + inv.Stderr.String()
	})
}

func must(t *testing.T, c *cluster.Cluster, line string) {
	t.Helper()
	if inv := doozerAt(c.URI(), "", clitest.Words(t, line)...); inv.Status != cli.StatusDone {
		t.Fatalf("%s: %d, %s", line, inv.Status, inv.Stderr.String())
	}
}

// TestRealCluster checks that a standby replaces a killed node, that a new node
// replaces a dead node with the same name, and that a removed node exits by itself.
func TestRealCluster(t *testing.T) {
	t.Parallel()
	c := startReal(t, 3, "--swap-after", "1s")
	must(t, c, "set /x 1")
	c.Join("d")
	members(c, ` 4 +d +standby +\S+ +\S+ +ok`)

	dead := c.Node("b")
	dead.Kill()
	members(c, ` 2 +b +standby .* 4 +d +voter`)
	must(t, c, "set /x 2")

	c.Join("b")
	members(c, `STATE\n +1 +a +voter[^\n]*\n +3 +c +voter[^\n]*\n +4 +d +voter[^\n]*\n +5 +b +standby`)
	dead.Start()
	if status := dead.ExitStatus(); status != 3 {
		t.Errorf("replaced node: status %d, want 3", status)
	}

	d := c.Node("d")
	must(t, c, "cluster remove d -m 'old disks'")
	if status := d.ExitStatus(); status != 3 {
		t.Errorf("removed node: status %d, want 3", status)
	}
	members(c, `STATE\n +1 +a +voter[^\n]*\n +3 +c +voter[^\n]*\n +5 +b +voter`)
	if inv := doozerAt(c.URI(), "", "get", "/x"); inv.Stdout.String() != "2" {
		t.Errorf("/x is %q", inv.Stdout.String())
	}
}
