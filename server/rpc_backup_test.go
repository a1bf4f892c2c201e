package server

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/internal/sys/spool"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// fetchBackup returns a backup of the node that conn is connected to.
func fetchBackup(ctx context.Context, conn *grpc.ClientConn) ([]byte, error) {
	stream, err := doozerpb.NewOperatorClient(conn).Backup(ctx, &doozerpb.BackupRequest{})
	var out []byte
	for err == nil {
		var m *doozerpb.BackupResponse
		m, err = stream.Recv()
		out = append(out, m.GetData()...)
	}
	if err == io.EOF {
		return out, nil
	}
	return out, err
}

func loadBytes(b []byte) (backup.Header, *store.Store, error) {
	return state.LoadBackup(bufio.NewReader(bytes.NewReader(b)), nil)
}

func TestBackup(t *testing.T) {
	n := startOn(t, quota.Limits{}, bufconn.Listen(1<<20), func(c *Config) { c.TimelineID = []byte{0xab, 0xcd} })
	ctx := testContext(t)
	for i := range 200 {
		n.set(t, fmt.Sprintf("/%d", i%70), strings.Repeat("v", i))
	}
	b, err := fetchBackup(ctx, n.conn)
	if err != nil {
		t.Fatal(err)
	}
	h, st, err := loadBytes(b)
	if err != nil {
		t.Fatal(err)
	}
	if have := n.machine.Stats(); h.Rev != have.Rev || h.Files != have.Files || st.Hash() != have.Hash || len(h.Nodes) != 1 || h.History != "abcd" {
		t.Errorf("%+v, hash %x; the node has %+v", h, st.Hash(), have)
	}

	// Both loading and checking detect any changed byte, truncation and appended
	// data.
	const seed = 26
	r := rand.New(rand.NewPCG(seed, 0))
	refused := func(what string, b []byte) {
		t.Helper()
		if _, _, err := loadBytes(b); !errors.Is(err, backup.ErrDamaged) && !errors.Is(err, checkpoint.ErrNewerFormat) {
			t.Errorf("seed %d: loading, %s: %v", seed, what, err)
		}
		var c backup.Checker
		_, err := c.Write(b)
		if err == nil {
			_, err = c.Finish()
		}
		if !errors.Is(err, backup.ErrDamaged) {
			t.Errorf("seed %d: checking, %s: %v", seed, what, err)
		}
	}
	head := bytes.Index(b, []byte("DOOZERCK"))
	for i := range 600 {
		at := i // first every byte of the header, then random bytes
		if i >= head+40 {
			at = r.IntN(len(b))
		}
		bad := bytes.Clone(b)
		bad[at] ^= byte(1 + r.IntN(255))
		refused(fmt.Sprintf("byte %d of %d changed", at, len(b)), bad)
		if i%4 == 0 {
			refused(fmt.Sprintf("cut at %d", at), b[:at])
		}
	}
	refused("a byte too many", append(bytes.Clone(b), 0))
	refused("twice", append(bytes.Clone(b), b...))
}

// A busy node makes no checkpoint for a backup.
func TestBackupOfBusyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startKeyed(t, quota.Limits{Memory: 1 << 30}, map[string]string{"all": "read /**", "most": "read /**\nexcept /d/1"})
		for i := range 5000 {
			n.set(t, fmt.Sprint("/d/", i%1500), fmt.Sprint(i))
		}
		backupOf := func(who string) *store.Store {
			b, err := fetchBackup(t.Context(), n.as(who))
			if err != nil {
				t.Fatal(err)
			}
			_, st, err := loadBytes(b)
			if err != nil {
				t.Fatal(err)
			}
			return st
		}
		have := n.machine.Stats()
		if st := backupOf("all"); st.Hash() != have.Hash {
			t.Errorf("the backup has hash %x, and the node %x", st.Hash(), have.Hash)
		}
		if st := backupOf("most"); st.Files() != have.Files-1 {
			t.Errorf("the backup with an exception has %d of %d files", st.Files(), have.Files)
		}
		if n.db.Meta().Index != 0 {
			t.Error("a backup has made a checkpoint")
		}
	})
}

func TestAbortedBackupMayBeRetried(t *testing.T) {
	b := &backupSender{s: start(t, quota.Limits{}).Server}
	for _, err := range []error{state.ErrImageDropped, spool.ErrNoRoom} {
		if e := b.errorOf(err); e.Code != doozerpb.Code_OVERLOADED {
			t.Error(e)
		}
	}
}

func TestBackupNeedsRights(t *testing.T) {
	ctx := testContext(t)
	n := startKeyed(t, quota.Limits{}, map[string]string{"all": "read /**", "some": "read /a/**", "ops": "admin"})
	for who, want := range map[string]doozerpb.Code{
		"some": doozerpb.Code_DENIED, "unknown": doozerpb.Code_DENIED, "": doozerpb.Code_DENIED, "all": 0, "ops": 0,
	} {
		_, err := fetchBackup(ctx, n.as(who))
		if got, _ := codeOf(err); got != want {
			t.Errorf("as %q: %v, want %v", who, err, want)
		}
	}
}

// beginBackup starts a backup that is too large for the buffers between server and
// client, and reads only its header.
func beginBackup(ctx context.Context, t *testing.T, n *node) grpc.ServerStreamingClient[doozerpb.BackupResponse] {
	t.Helper()
	idle := requestBackup(ctx, t, n)
	if _, err := idle.Recv(); err != nil { // the header shows that the backup was counted
		t.Fatal(err)
	}
	return idle
}

// requestBackup is like beginBackup, but reads nothing.
func requestBackup(ctx context.Context, t *testing.T, n *node) grpc.ServerStreamingClient[doozerpb.BackupResponse] {
	t.Helper()
	for i := range 20 {
		n.set(t, fmt.Sprintf("/%d", i), strings.Repeat("v", 1<<20))
	}
	idle, err := doozerpb.NewOperatorClient(n.conn).Backup(ctx, &doozerpb.BackupRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return idle
}

func limitBackups(t *testing.T) {
	n := start(t, quota.Limits{Backups: 1})
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	beginBackup(ctx, t, n)
	_, err := fetchBackup(testContext(t), n.conn)
	wantCode(t, err, doozerpb.Code_OVERLOADED)
	cancel()
	poll.Until(t, "the backup to end", func() bool { return n.backups.Load() == 0 })
	if _, err := fetchBackup(testContext(t), n.conn); err != nil {
		t.Error(err)
	}
}

func limitBackupStall(t *testing.T) {
	n := start(t, quota.Limits{BackupStall: 20 * time.Millisecond})
	idle := requestBackup(testContext(t), t, n)
	_, err := idle.Recv() // on a busy machine, even the header may come too late
	poll.Until(t, "the backup to be aborted", func() bool { return n.backups.Load() == 0 })
	for err == nil {
		_, err = idle.Recv()
	}
	wantCode(t, err, doozerpb.Code_DEADLINE)
}
