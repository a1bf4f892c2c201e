package backup

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
)

// TestTimeout checks that a backup without a majority fails after --timeout, or
// after its default of 10 s.
func TestTimeout(t *testing.T) {
	for _, tt := range []struct {
		flags []string
		want  time.Duration
	}{
		{nil, 10 * time.Second},
		{[]string{"--timeout", "3s"}, 3 * time.Second},
	} {
		for _, name := range []string{"store.backup", "-"} {
			clitest.Of(Register).OnCluster(t, doozertest.Options{Nodes: 3}, func(t *testing.T, n *clitest.Node) {
				n.LoseMajority()
				if name != "-" {
					name = filepath.Join(t.TempDir(), name)
				}
				start := time.Now()
				inv := n.Do("", append([]string{"backup", name}, tt.flags...)...)
				if took := time.Since(start); inv.Status != cli.StatusError || took > tt.want || !strings.Contains(inv.Stderr.String(), "no majority") {
					t.Errorf("backup %s %q: status %d after %v, want %v; stderr %q", name, tt.flags, inv.Status, took, tt.want, &inv.Stderr)
				}
			})
		}
	}
}

// TestLocalByOtherName covers a node that is not named by its advertised address, as with localhost.
func TestLocalByOtherName(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		const otherName = "zone.test:8046" // sorts after the advertised address
		survivor := c.Leader()
		for _, lost := range clitest.Others(c, survivor) {
			lost.Crash()
		}
		dial := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return c.Dial(ctx, strings.Replace(addr, otherName, survivor.Addr(), 1))
		})
		db, err := client.Open(t.Context(), otherName, client.WithDialOptions(dial))
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		var saved bytes.Buffer
		if err := db.Backup(t.Context(), &saved, client.Local()); err != nil || saved.Len() == 0 {
			t.Errorf("%d bytes, %v", saved.Len(), err)
		}
	})
}

func TestBackupMakesNoCheckpoint(t *testing.T) {
	clitest.Of(Register).OnNode(t, func(t *testing.T, n *clitest.Node) {
		var many client.Txn
		for i := range 5000 {
			many.Do = append(many.Do, client.SetOp(fmt.Sprint("/d/", i), nil))
		}
		if _, err := n.DB.Txn(t.Context(), many); err != nil {
			t.Fatal(err)
		}
		stdout, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
		if err != nil {
			t.Fatal(err)
		}
		defer stdout.Close()
		checkpoint := func() []byte {
			data, err := os.ReadFile(filepath.Join(n.Cluster.Leader().Dir(), "state.db"))
			if err != nil {
				t.Fatal(err)
			}
			return data
		}
		usesDisk := func(name string) bool {
			before := checkpoint()
			args := []string{"-a", n.Addr, "backup", name}
			if status := n.Run(t.Context(), args, nil, strings.NewReader(""), stdout, t.Output()); status != 0 {
				t.Fatalf("backup %s: status %d", name, status)
			}
			return !bytes.Equal(before, checkpoint())
		}
		if usesDisk(filepath.Join(t.TempDir(), "store.backup")) {
			t.Error("the backup to a file has made a checkpoint")
		}
		if usesDisk("-") {
			t.Error("the backup to standard output has made a checkpoint")
		}
	})
}
