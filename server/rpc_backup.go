package server

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/internal/sys/spool"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// Backup implements doozerpb.OperatorServer for callers that may read all files. If the caller's
// access rule excepts some files, the backup omits them. The backup includes every write
// acknowledged by any node before the call. A local backup includes only what this node has
// applied.
func (o operatorService) Backup(req *doozerpb.BackupRequest, stream grpc.ServerStreamingServer[doozerpb.BackupResponse]) error {
	if e := o.s.backup(req, stream); e != nil {
		return wire.Status(e)
	}
	return stream.Context().Err()
}

func (s *Server) backup(req *doozerpb.BackupRequest, stream grpc.ServerStreamingServer[doozerpb.BackupResponse]) *doozerpb.Error {
	ctx := stream.Context()
	if e := s.unavailable(); e != nil {
		return e
	}
	if req.Local {
		if e := s.checkLocal(); e != nil {
			return e
		}
	} else if e := s.readIndexBefore(ctx); e != nil {
		return e
	}
	everything, _ := store.CompileGlob("/**") // always compiles
	permit := s.machine.Permit(s.admission.Caller(ctx))
	if err := permit.CheckGlob(everything); err != nil {
		return wire.ErrorOf(err)
	}
	b := &backupSender{s: s, stream: stream, share: s.shares.Of(permit)}
	if permit.CheckWholeGlob(everything) != nil {
		b.omit = permit.Hides
	}
	if e := b.reserve(); e != nil {
		return e
	}
	if e := b.open(ctx); e != nil {
		b.release()
		return e
	}
	return b.run(ctx)
}

// readIndexBefore is readIndex with a deadline slightly before the caller's.
// Otherwise the caller would see its own timeout instead of the error that there is
// no majority.
func (s *Server) readIndexBefore(ctx context.Context) *doozerpb.Error {
	remaining := s.limits.TimeLeft(ctx)
	ctx, cancel := context.WithTimeout(ctx, remaining-min(50*time.Millisecond, remaining/10))
	defer cancel()
	return s.readIndex(ctx)
}

// backupSender sends one backup.
type backupSender struct {
	s      *Server
	stream grpc.ServerStreamingServer[doozerpb.BackupResponse]
	share  *quota.Share
	omit   func(path string) bool // reports files that the caller may not read; nil if it may read all
	export io.ReadCloser
	head   []byte
	sent   atomic.Int64 // number of messages
}

// reserve counts the backup against the limits of the caller and of the node.
func (b *backupSender) reserve() *doozerpb.Error {
	s := b.s
	if e := b.share.Reserve(quota.Backups, 1); e != nil {
		return e
	}
	var e *doozerpb.Error
	if s.backups.Add(1) > int32(s.limits.Backups) {
		e = wire.Errorf(doozerpb.Code_OVERLOADED, "node %s is already sending %d backups: wait for one to finish, or use another node",
			s.cfg.Name, s.limits.Backups)
	} else if b.omit != nil {
		e = s.reserveCopy()
	}
	if e != nil {
		s.backups.Add(-1)
		b.share.Release(quota.Backups, 1)
	}
	return e
}

// reserveCopy reserves the memory for a backup that omits files, which needs a second
// copy of the state.
func (s *Server) reserveCopy() *doozerpb.Error {
	if !s.machine.HasMemoryForCopy() {
		return wire.Errorf(doozerpb.Code_TOO_LARGE,
			"a backup without excepted files needs a second copy of the store, and the nodes have too little memory for it: use a key without exceptions")
	}
	if s.sendingRedacted.Swap(true) {
		return wire.Errorf(doozerpb.Code_OVERLOADED,
			"node %s is already sending a backup without excepted files: wait for it to finish, or use another node", s.cfg.Name)
	}
	return nil
}

// release undoes reserve.
func (b *backupSender) release() {
	if b.omit != nil {
		b.s.sendingRedacted.Store(false)
	}
	b.share.Release(quota.Backups, 1)
	b.s.backups.Add(-1)
}

func (b *backupSender) open(ctx context.Context) *doozerpb.Error {
	cfg := state.BackupConfig{Omit: b.omit, Memory: b.s.limits.Memory, Spools: b.s.cfg.Spools}
	export, err := b.s.machine.OpenBackup(ctx, cfg)
	if err != nil {
		return b.errorOf(err)
	}
	if b.head, err = b.s.backupHeader(export); err != nil {
		return b.errorOf(errors.Join(err, export.Close()))
	}
	b.export = export
	return nil
}

// errorOf converts an error of making or reading the export.
func (b *backupSender) errorOf(err error) *doozerpb.Error {
	if errors.Is(err, state.ErrImageDropped) || errors.Is(err, spool.ErrNoRoom) {
		return wire.Overloaded("node %s has aborted the backup: %v; start it again", b.s.cfg.Name, err)
	}
	return wire.ConsensusError(err, b.s.ageWithoutQuorum())
}

// backupHeader returns the header of a backup of the state in export.
func (s *Server) backupHeader(export *state.Backup) ([]byte, error) {
	sum := export.Summary
	h := backup.Header{
		History: hex.EncodeToString(s.cfg.TimelineID), Taken: s.now().UTC(),
		Node: s.cfg.Name, Version: s.cfg.Version, Keyed: s.admission.HasKeys(), Size: export.Size,
		Cluster: hex.EncodeToString(sum.Config.ClusterID[:]), Epoch: sum.Config.Epoch,
		Rev: sum.Rev, Oldest: sum.Oldest, Files: sum.Files, Time: time.Unix(0, sum.Time).UTC(),
	}
	for _, member := range s.membersOf(s.consensus.Status()) {
		h.Nodes = append(h.Nodes, backup.Node{ID: member.Id, Name: member.Name, Addr: member.Addr, Voter: member.Voter})
	}
	return h.Encode()
}

// run sends the backup. It gives up if the caller reads nothing for BackupStall or
// the node shuts down. The sending goroutine exits with the stream.
func (b *backupSender) run(ctx context.Context) *doozerpb.Error {
	done := make(chan error, 1)
	b.s.wg.Go(func() {
		err := b.send()
		b.release() // first, so that the caller can start its next backup at once
		done <- err
		_ = b.export.Close() // it takes a while to free a large spool, and its data is no longer needed
	})
	tick := time.NewTicker(b.s.limits.BackupStall)
	defer tick.Stop()
	for last := int64(0); ; {
		select {
		case err := <-done:
			if err != nil && ctx.Err() == nil {
				return b.errorOf(err)
			}
			return nil
		case <-tick.C:
			now := b.sent.Load()
			if now == last {
				return wire.Errorf(doozerpb.Code_DEADLINE, "the caller has not read from the backup for %v; an open backup holds disk space or memory",
					b.s.limits.BackupStall)
			}
			last = now
		case <-ctx.Done():
			return nil
		case <-b.s.serving.Done():
			return wire.Stopping()
		}
	}
}

// fieldBackupData is the number of BackupResponse.data.
const fieldBackupData = 2

func (b *backupSender) send() error {
	first := &doozerpb.BackupResponse{Header: b.s.header(), Data: b.head}
	if err := b.stream.Send(first); err != nil {
		return err
	}
	pool := mem.DefaultBufferPool()
	for {
		part := pool.Get(backupPart) // grpc puts it back when it has sent it
		n, err := io.ReadFull(b.export, *part)
		if n > 0 {
			*part = (*part)[:n]
			head := mem.SliceBuffer(wire.AppendLen(nil, fieldBackupData, n))
			if err := b.stream.SendMsg(&wire.EncodedMessage{Parts: mem.BufferSlice{head, mem.NewBuffer(part, pool)}}); err != nil {
				return err
			}
			b.sent.Add(1)
		}
		switch err {
		case nil:
		case io.EOF, io.ErrUnexpectedEOF:
			return nil
		default:
			return err
		}
	}
}
