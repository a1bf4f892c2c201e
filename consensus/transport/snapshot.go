package transport

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/format/frame"
	"github.com/doozer-store/doozer/proto/peerpb"
)

// A snapshot uses a separate connection, so that it does not delay heartbeats.

// sendSnapshot starts sending a snapshot, unless one is already being sent to the
// peer. The result is reported even if the peer gets another address meanwhile,
// because raft waits for the result.
func (l *link) sendSnapshot(m *raftpb.Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sendingSnapshot {
		return
	}
	l.sendingSnapshot = l.t.spawn(func() {
		err := l.streamSnapshot(m)
		l.mu.Lock()
		l.sendingSnapshot = false
		l.mu.Unlock()
		l.t.routesChanged.Notify()
		l.t.snapshotSent(l.id, err)
	})
}

// snapshotSent reports the result of sending a snapshot, unless the transport is
// closing.
func (t *Transport) snapshotSent(id uint64, err error) {
	if t.ctx.Err() == nil {
		t.c.Handler.SnapshotSent(id, err)
	}
}

func (l *link) streamSnapshot(m *raftpb.Message) error {
	if err := l.ctx.Err(); err != nil {
		return err
	}
	if l.t.c.OpenSnapshot == nil {
		return errors.New("transport: Config.OpenSnapshot is not set")
	}
	meta, r, err := l.t.c.OpenSnapshot()
	if err != nil {
		return fmt.Errorf("transport: open a snapshot: %w", err)
	}
	defer r.Close()
	m = proto.Clone(m).(*raftpb.Message)
	m.Snapshot = &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index: &meta.Index, Term: &meta.Term, ConfState: meta.ConfState,
	}}
	raw, err := proto.Marshal(m)
	if err != nil {
		return fmt.Errorf("transport: encode a snapshot message: %w", err)
	}
	s, options := l.extraConnOptions()
	err = l.callSnapshot(l.contextOf(s), options, raw, r)
	if s != nil && status.Code(err) == codes.Unavailable {
		s.cancel(err) // its lanes carry too little meanwhile to notice a stall
	}
	return err
}

// callSnapshot sends an encoded MsgSnap and the state in r, on a new connection.
func (l *link) callSnapshot(ctx context.Context, options dialOptions, message []byte, r io.Reader) error {
	// After an error, cancel ends the call, and the peer sees an incomplete stream.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cc, err := l.dial(ctx, options)
	if err != nil {
		return err
	}
	defer cc.close()
	stream, err := peerpb.NewPeerClient(cc).Snapshot(ctx)
	if err != nil {
		return err
	}
	if err := sendChunks(stream, &peerpb.SnapshotChunk{Hello: l.t.hello(l.id), Message: message}, r); err != nil {
		return err
	}
	_, err = stream.CloseAndRecv()
	return err
}

// sendChunks sends head, and then all of r. head has no data, so that the Hello arrives in
// time on a thin link. If the stream breaks, sendChunks returns nil, since CloseAndRecv
// returns the reason. One buffer is enough, because grpc's codec encodes a message before
// Send returns.
func sendChunks(stream peerpb.Peer_SnapshotClient, head *peerpb.SnapshotChunk, r io.Reader) error {
	if err := stream.Send(head); err != nil && err != io.EOF {
		return err
	}
	sum := sha256.New()
	buf := make([]byte, chunkBytes)
	for {
		n, err := io.ReadFull(r, buf)
		last := err == io.EOF || err == io.ErrUnexpectedEOF
		if err != nil && !last {
			return fmt.Errorf("transport: read a snapshot: %w", err)
		}
		chunk := &peerpb.SnapshotChunk{Data: buf[:n]}
		chunk.Crc = crc32.Checksum(chunk.Data, castagnoli)
		sum.Write(chunk.Data)
		if last {
			chunk.Sum = sum.Sum(nil)
		}
		if err := stream.Send(chunk); err != nil && err != io.EOF {
			return err
		} else if last || err == io.EOF {
			return nil
		}
	}
}

// Snapshot receives a snapshot from a peer, and responds when the handler has
// accepted it.
func (p *peerServer) Snapshot(stream peerpb.Peer_SnapshotServer) error {
	t := p.t
	first, err := recvFirst(t, stream.Recv)
	if err != nil {
		return err
	}
	l, err := t.authenticate(stream.Context(), first.GetHello())
	if err != nil {
		return err
	}
	m, err := decodeMessage(first.GetMessage(), new(frame.Elements))
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "raft message: %v", err)
	}
	if err := t.checkAddressing(l.id, m); err != nil {
		return err
	}
	if m.GetType() != raftpb.MsgSnap || m.GetSnapshot().GetMetadata() == nil {
		return status.Error(codes.InvalidArgument, "not a MsgSnap")
	}
	if !l.beginReceiving() {
		return status.Error(codes.ResourceExhausted, "another snapshot is being received")
	}
	defer l.endReceiving()
	r := &chunkReader{recv: stream.Recv, sum: sha256.New()}
	r.add(first)
	if err := t.c.Handler.ReceiveSnapshot(l.id, m, r); err != nil {
		if _, ok := status.FromError(err); ok {
			return err
		}
		return status.Error(codes.Aborted, err.Error())
	}
	if _, err := r.Read(make([]byte, 1)); err != io.EOF {
		return status.Error(codes.Internal, "the snapshot was accepted before it was complete")
	}
	return stream.SendAndClose(&peerpb.SnapshotDone{})
}

func (l *link) beginReceiving() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.receivingSnapshot {
		return false
	}
	l.receivingSnapshot = true
	return true
}

func (l *link) endReceiving() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.receivingSnapshot = false
}

// chunkReader reads the data of a snapshot stream. It verifies the CRC of each
// chunk before returning its data, and returns io.EOF only if the checksum of the
// whole is valid too.
type chunkReader struct {
	recv func() (*peerpb.SnapshotChunk, error)
	sum  hash.Hash
	data []byte // received, but not yet read
	err  error  // returned after data
}

// Read implements io.Reader.
func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.data) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		c, err := r.recv()
		switch {
		case err == io.EOF:
			r.err = status.Error(codes.DataLoss, "the snapshot is incomplete")
		case err != nil:
			r.err = err
		case c.GetHello() != nil || len(c.GetMessage()) > 0:
			r.err = status.Error(codes.InvalidArgument, "unexpected second hello")
		default:
			r.add(c)
		}
	}
	n := copy(p, r.data)
	r.data = r.data[n:]
	return n, nil
}

func (r *chunkReader) add(c *peerpb.SnapshotChunk) {
	if crc32.Checksum(c.GetData(), castagnoli) != c.GetCrc() {
		r.err = status.Error(codes.DataLoss, "a snapshot chunk fails its checksum")
		return
	}
	r.sum.Write(c.GetData())
	r.data = c.GetData()
	switch sum := c.GetSum(); {
	case len(sum) == 0:
	case bytes.Equal(sum, r.sum.Sum(nil)):
		r.err = io.EOF
	default:
		r.data = nil
		r.err = status.Error(codes.DataLoss, "the snapshot fails its checksum")
	}
}
