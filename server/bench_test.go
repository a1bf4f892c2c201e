package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
)

// startTCP runs a node on the loopback interface, so that benchmarks include the
// network stack.
func startTCP(b testing.TB, limits quota.Limits) *node {
	b.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	return startOn(b, limits, lis)
}

// pipeline is a Do stream shared by several callers, like the Go client's. Requests
// that arrive while a message is being sent share the next message.
type pipeline struct {
	stream grpc.BidiStreamingClient[doozerpb.DoRequest, doozerpb.DoResponse]
	mu     sync.Mutex
	next   []*doozerpb.Request
	wake   chan struct{}
	done   []chan *doozerpb.Response // by tag
}

func newPipeline(b testing.TB, n *node, callers int) *pipeline {
	b.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	st, err := n.client.Do(ctx)
	if err != nil {
		b.Fatal(err)
	}
	p := &pipeline{stream: st, wake: make(chan struct{}, 1)}
	for range callers {
		p.done = append(p.done, make(chan *doozerpb.Response, 1))
	}
	var ends sync.WaitGroup
	ends.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-p.wake:
			}
			p.mu.Lock()
			reqs := p.next
			p.next = nil
			p.mu.Unlock()
			if len(reqs) > 0 && st.Send(&doozerpb.DoRequest{Requests: reqs}) != nil {
				return
			}
		}
	})
	ends.Go(func() {
		for {
			m, err := st.Recv()
			if err != nil {
				return
			}
			for _, r := range m.Responses {
				p.done[r.Tag] <- r
			}
		}
	})
	b.Cleanup(func() {
		cancel()
		ends.Wait()
	})
	return p
}

func (p *pipeline) call(r *doozerpb.Request) *doozerpb.Response {
	p.mu.Lock()
	p.next = append(p.next, r)
	p.mu.Unlock()
	select {
	case p.wake <- struct{}{}:
	default:
	}
	return <-p.done[r.Tag]
}

func benchmarkDo(b *testing.B, make func(tag uint64, i int64) *doozerpb.Request) {
	for _, callers := range []int{1, 64, 1000} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			n := startTCP(b, quota.Limits{})
			for i := range 1000 {
				n.set(b, fmt.Sprintf("/bench/%d", i), string(fill(256)))
			}
			p := newPipeline(b, n, callers)
			var left atomic.Int64
			left.Store(int64(b.N))
			var done sync.WaitGroup
			b.ReportAllocs()
			b.ResetTimer()
			cpu := cpuTime()
			for tag := range callers {
				done.Go(func() {
					for i := left.Add(-1); i >= 0; i = left.Add(-1) {
						if r := p.call(make(uint64(tag), i)); r.GetError() != nil {
							b.Error(r)
							return
						}
					}
				})
			}
			done.Wait()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "op/s")
			b.ReportMetric(float64(cpuTime()-cpu)/float64(b.N), "cpu-ns/op")
		})
	}
}

// cpuTime returns the CPU time used by the process in nanoseconds, including that
// of the client. Other load on the machine changes it less than it changes the
// elapsed time.
func cpuTime() int64 {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return u.Utime.Nano() + u.Stime.Nano()
}

func fill(n int) []byte { return make([]byte, n) }

func BenchmarkDoSet(b *testing.B) {
	value := string(fill(256))
	benchmarkDo(b, func(tag uint64, i int64) *doozerpb.Request {
		return setReq(tag, fmt.Sprintf("/bench/%d", i%1000), value)
	})
}

func BenchmarkDoGet(b *testing.B) {
	benchmarkDo(b, func(tag uint64, i int64) *doozerpb.Request {
		return getReq(tag, fmt.Sprintf("/bench/%d", i%1000))
	})
}

// BenchmarkServeDo measures the server without the network: a stream that receives
// prepared messages and drops the responses.
func BenchmarkServeDo(b *testing.B) {
	value := string(fill(256))
	for name, req := range map[string]func(i int) *doozerpb.Request{
		"set": func(i int) *doozerpb.Request { return setReq(uint64(i), fmt.Sprintf("/bench/%d", i%1000), value) },
		"get": func(i int) *doozerpb.Request { return getReq(uint64(i), fmt.Sprintf("/bench/%d", i%1000)) },
	} {
		b.Run(name, func(b *testing.B) {
			n := start(b, quota.Limits{})
			for i := range 1000 {
				n.set(b, fmt.Sprintf("/bench/%d", i), value)
			}
			m := &doozerpb.DoRequest{}
			for i := range 100 {
				m.Requests = append(m.Requests, req(i))
			}
			data, err := wire.NewCodec().Marshal(m)
			if err != nil {
				b.Fatal(err)
			}
			left := atomic.Int64{}
			left.Store(int64(b.N / 100))
			st := &loopStream{left: &left, data: data.Materialize()}
			b.ReportAllocs()
			b.ResetTimer()
			cpu := cpuTime()
			if err := n.Do(&grpc.GenericServerStream[doozerpb.DoRequest, doozerpb.DoResponse]{ServerStream: st}); err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "op/s")
			b.ReportMetric(float64(cpuTime()-cpu)/float64(b.N), "cpu-ns/op")
		})
	}
}

// loopStream is a stream that receives copies of one message. left is the number of
// remaining copies.
type loopStream struct {
	grpc.ServerStream
	left *atomic.Int64
	data []byte
}

func (s *loopStream) Context() context.Context { return context.Background() }

func (s *loopStream) RecvMsg(m any) error {
	if s.left.Add(-1) < 0 {
		return io.EOF
	}
	return wire.NewCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(s.data)}, m)
}

func (s *loopStream) SendMsg(m any) error {
	m.(*wire.EncodedMessage).Parts.Free()
	return nil
}

// BenchmarkFanOut has 1000 watches of all files, over gRPC. One operation delivers
// one event to all of them.
func BenchmarkFanOut(b *testing.B) {
	n := startTCP(b, quota.Limits{})
	const watchers = 1000
	var done sync.WaitGroup
	end := int64(b.N)
	ctx := b.Context()
	conns := make([]doozerpb.DoozerClient, 10)
	for i := range conns {
		conns[i] = doozerpb.NewDoozerClient(n.dial())
	}
	for i := range watchers {
		st, err := conns[i%len(conns)].Watch(ctx, &doozerpb.WatchRequest{Glob: "/**"})
		if err != nil {
			b.Fatal(err)
		}
		if _, err := st.Recv(); err != nil {
			b.Fatal(err)
		}
		done.Go(func() {
			for rev := int64(0); rev < end; {
				m, err := st.Recv()
				if err != nil {
					b.Error(err)
					return
				}
				rev = m.Rev
			}
		})
	}
	value := string(fill(100))
	b.ResetTimer()
	for i := range b.N {
		n.set(b, fmt.Sprintf("/%d", i%100), value)
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "applied/s")
	done.Wait()
	b.ReportMetric(float64(b.N)*watchers/b.Elapsed().Seconds(), "deliveries/s")
}
