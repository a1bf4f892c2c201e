package gate

import (
	"compress/gzip"
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
)

// Clients may compress their messages with gzip. A few kilobytes can then stand for
// a message of the maximum size, so the bytes that a connection has sent don't bound
// the memory that it uses.

// maxInflating is the number of messages that a node decompresses at the same time.
// Further messages wait.
const maxInflating = 4

// MessageOptions returns the options with which grpc decompresses and counts received
// messages. Responses are not compressed, because watches share their bytes.
func (g *Gate) MessageOptions() []grpc.ServerOption {
	gunzip := inflater{limit: int64(g.cfg.Limits.MaxMessage), running: make(chan struct{}, maxInflating)}
	//lint:ignore SA1019 its replacement applies to the whole process, and also compresses responses
	options := []grpc.ServerOption{grpc.RPCDecompressor(gunzip)}
	if g.Keyed() {
		options = append(options, grpc.StatsHandler(messageCounter{}))
	}
	return options
}

// inflater implements grpc.Decompressor for gzip.
type inflater struct {
	limit   int64         // of a message, in bytes
	running chan struct{} // has a token for each call of Do
}

func (inflater) Type() string { return "gzip" }

// Do stops one byte after the limit. grpc then rejects the message as too large.
func (f inflater) Do(r io.Reader) ([]byte, error) {
	f.running <- struct{}{} // r is in memory, so the other calls don't block
	defer func() { <-f.running }()
	z, err := gzip.NewReader(r)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(z, f.limit+1))
}

// messageCounter is a stats.Handler that reports each received message to its
// connection. Only such a handler learns the size of a message both before and after
// decompression.
type messageCounter struct{}

func (messageCounter) HandleRPC(ctx context.Context, s stats.RPCStats) {
	m, ok := s.(*stats.InPayload)
	if !ok {
		return
	}
	if conn := connOf(ctx); conn != nil {
		conn.unfinished.received(m.WireLength)
		if m.Length > maxUnknownBytes && !conn.known.Load() {
			conn.Close()
		}
	}
}

func (messageCounter) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (messageCounter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (messageCounter) HandleConn(context.Context, stats.ConnStats)                       {}
