package backup

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/cmd/doozer/cli"
	"github.com/doozer-store/doozer/cmd/doozer/clitest"
	"github.com/doozer-store/doozer/internal/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// operator is a node without a majority. Like doozerd, it rejects a backup after 10 s.
type operator struct {
	doozerpb.UnimplementedOperatorServer
}

func (operator) Backup(_ *doozerpb.BackupRequest, stream grpc.ServerStreamingServer[doozerpb.BackupResponse]) error {
	timeout := 10 * time.Second
	if end, ok := stream.Context().Deadline(); ok {
		timeout = min(timeout, time.Until(end))
	}
	if err := sleep.For(stream.Context(), timeout); err != nil {
		return err
	}
	st, err := status.New(codes.Unavailable, "no leader").WithDetails(&doozerpb.Error{Code: doozerpb.Code_NO_QUORUM, Message: "no leader"})
	if err != nil {
		return err
	}
	return st.Err()
}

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
			synctest.Test(t, func(t *testing.T) {
				node := clitest.StartNode(t)
				node.Cut = true
				lis := clitest.Network.Listen()
				node.Members[0].Addr = lis.Addr().String()
				srv := grpc.NewServer()
				doozerpb.RegisterDoozerServer(srv, node)
				doozerpb.RegisterOperatorServer(srv, operator{})
				served := make(chan error, 1)
				go func() { served <- srv.Serve(lis) }()
				defer func() { srv.Stop(); <-served }()

				if name != "-" {
					name = filepath.Join(t.TempDir(), name)
				}
				start := time.Now()
				inv := clitest.Of(Register).Do(lis.Addr().String(), "", append([]string{"backup", name}, tt.flags...)...)
				if took := time.Since(start); inv.Status != cli.StatusError || took > tt.want || !strings.Contains(inv.Stderr.String(), "no leader") {
					t.Errorf("backup %s %q: status %d after %v, want %v; stderr %q", name, tt.flags, inv.Status, took, tt.want, &inv.Stderr)
				}
			})
		}
	}
}
