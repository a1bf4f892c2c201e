package admission

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sys/transfer"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// grpc keeps a response in memory until the client's flow control lets it send all of
// it. A client that doesn't read could fill the node's memory with the responses to a
// few thousand requests. Large responses therefore wait, before they are encoded, until
// they fit into Limits.ResponseBytes. quota.Reservation.AbortIfStalled closes the connection of a
// client that blocks others.

// pieceBytes is the size of the pieces into which a response is cut. A client on a slow
// link shows progress by reading one.
const pieceBytes = 32 << 10

// progressPool poses as a buffer pool, to learn when grpc has sent a piece of a call's responses:
// grpc then returns the piece to its pool.
type progressPool struct {
	mu   sync.Mutex // guards last
	last time.Time
}

// Get implements mem.BufferPool. It is not called.
func (p *progressPool) Get(n int) *[]byte { b := make([]byte, n); return &b }

// Put implements mem.BufferPool.
func (p *progressPool) Put(*[]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = time.Now()
}

// unsentResponses contains the counted responses that grpc has not sent completely on one
// connection.
type unsentResponses struct {
	mu      sync.Mutex // guards the fields below
	closed  bool
	pending map[*unsentResponse]struct{}
}

// unsentResponse is a response that grpc has not sent completely. It poses as the buffer pool of
// its last piece. grpc calls Put after sending or dropping the response, but not always if the
// connection breaks.
type unsentResponse struct {
	conn           *countedConn
	room           *quota.Reservation
	progress       *progressPool
	parts          mem.BufferSlice // the buffers that the pieces refer to
	stopStallCheck func()          // set under unsentResponses.mu
}

// Stalled implements quota.ResponseReader.
func (r *unsentResponse) Stalled(d time.Duration) bool {
	r.progress.mu.Lock()
	defer r.progress.mu.Unlock()
	return time.Since(r.progress.last) >= d && !r.conn.link.Draining(d)
}

// Abort implements quota.ResponseReader.
func (r *unsentResponse) Abort() { r.conn.Close() }

// Get implements mem.BufferPool. It is not called.
func (r *unsentResponse) Get(n int) *[]byte { b := make([]byte, n); return &b }

// Put implements mem.BufferPool.
func (r *unsentResponse) Put(*[]byte) {
	r.progress.Put(nil)
	r.parts.Free()
	u := &r.conn.unsent
	u.mu.Lock()
	_, ok := u.pending[r]
	delete(u.pending, r)
	u.mu.Unlock()
	if ok {
		r.release()
	}
}

func (r *unsentResponse) release() {
	r.stopStallCheck()
	r.room.Release()
}

// add makes r pending.
func (u *unsentResponses) add(r *unsentResponse) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.closed {
		r.room.Release()
		return
	}
	if u.pending == nil {
		u.pending = map[*unsentResponse]struct{}{}
	}
	u.pending[r] = struct{}{}
	r.stopStallCheck = r.room.AbortIfStalled(r)
}

// close releases all pending responses.
func (u *unsentResponses) close() {
	u.mu.Lock()
	pending := u.pending
	u.pending, u.closed = nil, true
	u.mu.Unlock()
	for r := range pending {
		r.release()
	}
}

// encode encodes m. It moves the bytes that room has reserved for m to the result,
// until grpc has sent it. If room is empty, encode returns m.
func (ac *Controller) encode(conn *countedConn, progress *progressPool, room *quota.Reservation, m any) (any, error) {
	if room.Empty() {
		return m, nil
	}
	parts, err := wire.NewCodec().Marshal(m)
	if err != nil || parts.Len() == 0 {
		room.Release()
		return m, err
	}
	r := &unsentResponse{conn: conn, progress: progress, room: room.Detach(parts.Len()), parts: parts}
	encoded := &wire.EncodedMessage{Parts: r.pieces()} // first, because that time is not the client's
	conn.unsent.add(r)
	return encoded, nil
}

// pieces returns the bytes of r in buffers. One for each pieceBytes, and the last one, report
// when grpc has sent them.
func (r *unsentResponse) pieces() mem.BufferSlice {
	left := r.parts.Len()
	pieces := make(mem.BufferSlice, 0, len(r.parts)+left/pieceBytes)
	unreported := 0
	for _, part := range r.parts {
		for data := range slices.Chunk(part.ReadOnlyData(), pieceBytes) {
			left -= len(data)
			unreported += len(data)
			switch {
			case left == 0:
				pieces = append(pieces, reportingBuffer(data, r))
			case unreported >= pieceBytes:
				pieces = append(pieces, reportingBuffer(data, r.progress))
				unreported = 0
			case len(data) == part.Len():
				part.Ref()
				pieces = append(pieces, part)
			default:
				pieces = append(pieces, mem.SliceBuffer(data))
			}
		}
	}
	return pieces
}

// minPooled is a capacity from which mem.NewBuffer doesn't ignore its pool.
const minPooled = 1<<10 + 1

// reportingBuffer returns a buffer with data that calls pool.Put when it is freed.
func reportingBuffer(data []byte, pool mem.BufferPool) mem.Buffer {
	if mem.IsBelowBufferPoolingThreshold(cap(data)) {
		data = append(make([]byte, 0, minPooled), data...)
	}
	return mem.NewBuffer(&data, pool)
}

// NewReservation returns an empty reservation in the share of the caller.
func (ac *Controller) NewReservation(ctx context.Context) *quota.Reservation {
	return allowanceOf(ctx).NewReservation(ac.ShareOf(ctx))
}

// allowanceOf returns the allowance of the caller's connection. A request at the web port counts
// as a connection.
func allowanceOf(ctx context.Context) *quota.Allowance {
	if conn := connOf(ctx); conn != nil {
		return conn.allowance
	}
	if client := transfer.ResponseOf(ctx); client != nil {
		return quota.NewAllowance(client.BeforeWait)
	}
	return quota.NewAllowance(nil)
}

// limitUnary calls next, and returns its response in a form that counts against the caller's
// share. At the client port, only the responses of Get can be large. At another port, the
// handler finds the reservation in its context.
func (ac *Controller) limitUnary(ctx context.Context, req any, next grpc.UnaryHandler) (any, error) {
	conn := connOf(ctx)
	if conn == nil {
		return next(ctx, req)
	}
	var room *quota.Reservation
	if ac.otherPortMethods != nil {
		room = ac.NewReservation(ctx)
		ctx = quota.WithReservation(ctx, room)
	}
	defer func() { room.Release() }()
	out, err := next(ctx, req)
	if err != nil {
		return out, err
	}
	size := 0
	if ac.otherPortMethods != nil {
		size = proto.Size(out.(proto.Message))
	} else if get, ok := out.(*doozerpb.GetResponse); ok {
		size = len(get.GetFile().GetValue())
	}
	if size < quota.SmallResponse {
		return out, nil
	}
	if room == nil {
		room = ac.NewReservation(ctx)
	}
	if err := room.Await(ctx, size); err != nil {
		return nil, err
	}
	return ac.encode(conn, new(progressPool), room, out)
}

// limitStream is limitUnary for streams. The caller must release the reservation
// when the handler has returned. Handlers of the client port find
// it in the stream's context, and reserve before they build a message.
//
// Limits.Backups bounds the backups. They are sent on a goroutine that outlives the handler, and
// so must not use a reservation.
func (ac *Controller) limitStream(stream grpc.ServerStream, method string) (grpc.ServerStream, *quota.Reservation) {
	ctx := stream.Context()
	conn := connOf(ctx)
	if conn == nil || method == doozerpb.Operator_Backup_FullMethodName {
		return stream, nil
	}
	room := ac.NewReservation(ctx)
	return &limitedStream{stream, quota.WithReservation(ctx, room), ac, conn, new(progressPool), room}, room
}

// limitedStream counts the messages of a stream.
type limitedStream struct {
	grpc.ServerStream
	ctx      context.Context
	ac       *Controller
	conn     *countedConn
	progress *progressPool
	room     *quota.Reservation
}

// Context implements grpc.ServerStream.
func (s *limitedStream) Context() context.Context { return s.ctx }

// SendMsg implements grpc.ServerStream.
func (s *limitedStream) SendMsg(m any) error {
	size := 0
	if m, ok := m.(proto.Message); ok {
		size = proto.Size(m)
	}
	if err := s.room.Await(s.ctx, size); err != nil {
		return err
	}
	m, err := s.ac.encode(s.conn, s.progress, s.room, m)
	if err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}
