package integration

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/wire"
)

// abortedStream is a backup that fails after its first message, as if the node had dropped
// the image in its memory.
type abortedStream struct {
	grpc.ClientStream
	begun bool
}

func (s *abortedStream) RecvMsg(m any) error {
	if s.begun {
		return wire.Status(wire.Overloaded("start the backup again"))
	}
	s.begun = true
	return s.ClientStream.RecvMsg(m)
}

// A node may abort a backup from memory, so the archiver must start it again.
func TestAbortedBackupIsRepeated(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		var first abortedStream
		abortFirst := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn,
			method string, open grpc.Streamer, opts ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, conn, method, opts...)
			if method != doozerpb.Operator_Backup_FullMethodName || first.begun {
				return stream, err
			}
			first.ClientStream = stream
			return &first, err
		}
		db := c.Client(client.WithDialOptions(grpc.WithChainStreamInterceptor(abortFirst)))
		a := &archive.Archiver{DB: db, Dir: t.TempDir(), Every: time.Hour}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = a.Run(ctx) })
		synctest.Sleep(time.Minute)
		cancel()
		running.Wait()

		if !a.Health().BackupOK {
			t.Error("there is no backup a minute after the first was aborted")
		}
	})
}
