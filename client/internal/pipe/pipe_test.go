package pipe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// fakeStream is a pipe's stream without a network. The test plays the node.
type fakeStream struct {
	grpc.ClientStream
	ctx  context.Context
	sent chan *doozerpb.DoRequest
	back chan *doozerpb.DoResponse
}

func (s *fakeStream) SendMsg(m any) error {
	var req doozerpb.DoRequest
	if err := proto.Unmarshal(*m.(*outFrame).buf, &req); err != nil {
		panic(err)
	}
	select {
	case s.sent <- &req:
		return nil
	case <-s.ctx.Done():
		return io.EOF
	}
}

func (s *fakeStream) RecvMsg(m any) error {
	select {
	case res := <-s.back:
		b, err := proto.Marshal(res)
		m.(*inFrame).data = b
		return err
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

// respond sends a response for each request, with the request's tag.
func (s *fakeStream) respond(requests ...*doozerpb.Request) {
	res := &doozerpb.DoResponse{Header: &doozerpb.Header{Node: 1}}
	for _, r := range requests {
		res.Responses = append(res.Responses, &doozerpb.Response{Tag: r.GetTag(), Result: &doozerpb.Response_Nop{Nop: &doozerpb.NopResponse{}}})
	}
	s.back <- res
}

// receive waits until it has n requests.
func (s *fakeStream) receive(n int) []*doozerpb.Request {
	var list []*doozerpb.Request
	for len(list) < n {
		list = append(list, (<-s.sent).GetRequests()...)
	}
	return list
}

// withPipe runs fn with a pipe in a bubble of testing/synctest.
func withPipe(t *testing.T, fn func(t *testing.T, p *Pipe, s *fakeStream)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(context.Background())
		s := &fakeStream{ctx: ctx, sent: make(chan *doozerpb.DoRequest), back: make(chan *doozerpb.DoResponse)}
		p := newPipe(s, cancel)
		p.OnHeader = func(*doozerpb.Header) error { return nil }
		p.OnClose = func(error) {}
		p.OnGoingAway = func() {}
		// As in a client that knows no other node.
		m := new(SilenceMonitor)
		m.OnSilent = func(waited time.Duration) {
			final := waited >= CloseAfter
			if final {
				m.CloseStreams(ErrSilent)
			}
		}
		var wg sync.WaitGroup
		p.Run(&wg, m)
		fn(t, p, s)
		p.Close(ErrDrained)
		wg.Wait()
	})
}

// start makes a call of size bytes and returns a channel that receives its outcome.
func start(ctx context.Context, p *Pipe, size int, timeout time.Duration) chan Outcome {
	done := make(chan Outcome, 1)
	go func() {
		k := &Call{Verb: VerbNop, msg: make([]byte, 0, size)}
		if size > 0 {
			// An unknown field is the simplest padding.
			k.msg = append(k.msg, 0x7a)
			k.msg = appendPadding(k.msg, size)
		}
		now := time.Now()
		k.Deadline = now.Add(timeout)
		done <- p.RoundTrip(ctx, k, now)
	}()
	return done
}

// appendPadding appends a length and that many zero bytes.
func appendPadding(b []byte, n int) []byte {
	for v := n; ; v >>= 7 {
		if v < 0x80 {
			b = append(b, byte(v))
			break
		}
		b = append(b, byte(v)|0x80)
	}
	return append(b, make([]byte, n)...)
}

func TestInFlightIsBounded(t *testing.T) {
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		var ends []chan Outcome
		for range maxCalls + 10 {
			ends = append(ends, start(t.Context(), p, 0, time.Minute))
		}
		first := s.receive(maxCalls)
		synctest.Wait()
		if p.pending != maxCalls || p.waiting != 10 {
			t.Fatalf("%d in flight, %d wait", p.pending, p.waiting)
		}
		s.respond(first[:3]...)
		rest := s.receive(3)
		synctest.Wait()
		if p.pending != maxCalls || p.waiting != 7 {
			t.Errorf("after 3 responses, %d are in flight and %d wait", p.pending, p.waiting)
		}
		s.respond(append(rest, first[3:]...)...)
		s.respond(s.receive(7)...)
		for i, e := range ends {
			if got := <-e; got != Replied {
				t.Fatalf("call %d returned %d", i, got)
			}
		}
	})
}

// A canceled call frees its slot for waiting calls.
func TestCanceledCallsMakeRoom(t *testing.T) {
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		ctx, cancel := context.WithCancel(t.Context())
		var ends []chan Outcome
		for range maxCalls {
			ends = append(ends, start(ctx, p, 0, time.Minute))
		}
		s.receive(maxCalls)
		const waitsSize = 100 // identifies its request
		waits := start(t.Context(), p, waitsSize, time.Minute)
		brief := start(t.Context(), p, 0, 10*time.Millisecond)
		gone := start(ctx, p, 0, time.Minute)
		if got := <-brief; got != NotQueued {
			t.Errorf("a call that was never queued returned %d", got)
		}
		cancel()
		for answered := false; !answered; {
			for _, r := range s.receive(1) {
				if proto.Size(r) >= waitsSize {
					s.respond(r)
					answered = true
				}
			}
		}
		if got := <-waits; got != Replied {
			t.Errorf("the call that waited returned %d", got)
		}
		// A slot may have become free before the call was canceled, so its request
		// may have been sent.
		if got := <-gone; got != NotQueued && got != Canceled {
			t.Errorf("a canceled call returned %d", got)
		}
		for _, e := range ends {
			if got := <-e; got != Canceled {
				t.Fatalf("a canceled call returned %d", got)
			}
		}
	})
}

func TestBytesInFlightAreBounded(t *testing.T) {
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		const size = maxBytes / 5
		var ends []chan Outcome
		for range 8 {
			ends = append(ends, start(t.Context(), p, size, time.Minute))
		}
		first := s.receive(4)
		synctest.Wait()
		if p.pending != 4 || p.waiting != 4 {
			t.Fatalf("%d in flight, %d wait", p.pending, p.waiting)
		}
		s.respond(first...)
		s.respond(s.receive(4)...)
		for _, e := range ends {
			if got := <-e; got != Replied {
				t.Errorf("a call returned %d", got)
			}
		}
	})
}

// Requests that gather while the node does not read are sent in messages of limited
// size.
func TestBatches(t *testing.T) {
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		for range 3000 {
			start(t.Context(), p, 100, time.Minute)
		}
		for range 20 {
			start(t.Context(), p, 100<<10, time.Minute)
		}
		synctest.Wait()
		total := 0
		for total < 3020 {
			req := <-s.sent
			n := len(req.GetRequests())
			size := proto.Size(req)
			total += n
			if n > batchCalls || size > batchBytes+writeIDBound {
				t.Errorf("a message with %d requests, %d bytes", n, size)
			}
		}
	})
}

// When a pipe closes, calls whose chunks were never removed from the queue are
// reported as unsent.
func TestUnsentIsKnown(t *testing.T) {
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		a := start(t.Context(), p, 0, time.Minute)
		synctest.Wait() // send has removed the chunk and is blocked
		b := start(t.Context(), p, 0, time.Minute)
		synctest.Wait()
		p.Close(ErrSilent)
		if got := <-a; got != Broken {
			t.Errorf("the call that was being sent returned %d", got)
		}
		if got := <-b; got != Unsent {
			t.Errorf("the call behind it returned %d", got)
		}
		if got := <-start(t.Context(), p, 0, time.Minute); got != Unsent {
			t.Errorf("a call after close returned %d", got)
		}
	})
}

func TestDrain(t *testing.T) {
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		a := start(t.Context(), p, 0, time.Minute)
		r := s.receive(1)
		p.Drain()
		if got := <-start(t.Context(), p, 0, time.Minute); got != Unsent || p.Usable() {
			t.Errorf("a draining pipe accepted a call: %d", got)
		}
		s.respond(r...)
		if got := <-a; got != Replied {
			t.Errorf("the last call returned %d", got)
		}
		<-p.gone
		if !errors.Is(p.closeErr, ErrDrained) {
			t.Errorf("the pipe closed because of %v", p.closeErr)
		}
	})
}

// The late response of an abandoned call must not reach another call that uses the
// same slot.
func TestLateAnswers(t *testing.T) {
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		a := start(t.Context(), p, 0, 200*time.Millisecond)
		late := s.receive(1)
		if got := <-a; got != Expired {
			t.Fatalf("the first call returned %d", got)
		}
		b := start(t.Context(), p, 0, time.Minute)
		own := s.receive(1)
		s.respond(late...)
		s.respond(&doozerpb.Request{Tag: 1 << 40}, &doozerpb.Request{Tag: maxCalls - 1})
		synctest.Wait()
		select {
		case got := <-b:
			t.Fatalf("another call's response completed it with %d", got)
		default:
		}
		s.respond(own...)
		if got := <-b; got != Replied {
			t.Errorf("the second call returned %d", got)
		}
	})
}

// Each call expires at its own deadline, whatever the order of the calls.
func TestExpiry(t *testing.T) {
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		for range 2 {
			begin := time.Now()
			ends := map[time.Duration]chan Outcome{}
			for _, ms := range []time.Duration{200, 100, 300} {
				ends[ms] = start(t.Context(), p, 0, ms*time.Millisecond)
				s.receive(1)
			}
			for _, ms := range []time.Duration{100, 200, 300} {
				if got, d := <-ends[ms], time.Since(begin); got != Expired || d != ms*time.Millisecond {
					t.Errorf("the call with %d ms returned %d after %v", ms, got, d)
				}
			}
			s.respond(&doozerpb.Request{Tag: pingTag})
			time.Sleep(time.Minute)
		}
	})
}

// A node's silence counts from the end of the time for which it may hold a call.
func TestDelayedCall(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name           string
		delay, timeout time.Duration
		other          bool          // a call without a delay follows
		due            time.Duration // after which the silence counts
	}{
		{"delayed", 500 * ms, time.Minute, false, 500 * ms},
		{"limit of the node", time.Minute, time.Hour, false, maxDelay},
		{"half of the timeout", time.Second, 1800 * ms, false, 900 * ms},
		{"another call", 500 * ms, time.Minute, true, 0},
	} {
		for _, idle := range []time.Duration{0, time.Second} {
			t.Run(fmt.Sprintf("%s, idle for %v", tt.name, idle), func(t *testing.T) {
				withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
					time.Sleep(idle)
					begin := time.Now()
					k := &Call{Verb: VerbNop, Delay: tt.delay, Deadline: begin.Add(tt.timeout)}
					go p.RoundTrip(t.Context(), k, begin)
					s.receive(1)
					if tt.other {
						start(t.Context(), p, 0, time.Minute)
						s.receive(1)
					}
					ping := s.receive(1)[0]
					if d := time.Since(begin) - tt.due; ping.GetSelf() == nil || d != pingAfter {
						t.Errorf("%v after the call was due: %v", d, ping)
					}
					<-p.gone // even if the call has expired meanwhile
					if d := time.Since(begin) - tt.due; d != pingAfter+CloseAfter || !errors.Is(p.closeErr, ErrSilent) {
						t.Errorf("%v after the call was due, the pipe closed: %v", d, p.closeErr)
					}
				})
			})
		}
	}
}

// The client pings a silent node once and then leaves it, within MaxSilence.
func TestSilence(t *testing.T) {
	for _, answers := range []bool{false, true} {
		t.Run(fmt.Sprintf("ping answered: %v", answers), func(t *testing.T) {
			withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
				begin := time.Now()
				a := start(t.Context(), p, 0, 3*time.Second)
				s.receive(1)
				probe := s.receive(1)[0]
				if d := time.Since(begin); probe.GetSelf() == nil || d != pingAfter {
					t.Errorf("after %v: %v", d, probe)
				}
				for answers {
					s.respond(probe)
					select {
					case req := <-s.sent:
						probe = req.GetRequests()[0]
					case got := <-a:
						if got != Expired {
							t.Errorf("the call returned %d", got)
						}
						return
					}
				}
				got := <-a
				if d := time.Since(begin); got != Broken || d >= MaxSilence || !errors.Is(p.closeErr, ErrSilent) {
					t.Errorf("after %v the call returned %d: %v", d, got, p.closeErr)
				}
			})
		})
	}
}

func TestGarbageEndsThePipe(t *testing.T) {
	errForeign := errors.New("another cluster")
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		p.OnHeader = func(*doozerpb.Header) error { return errForeign }
		a := start(t.Context(), p, 0, time.Minute)
		s.respond(s.receive(1)...)
		if got := <-a; got != Broken || !errors.Is(p.closeErr, errForeign) {
			t.Errorf("the call returned %d: %v", got, p.closeErr)
		}
	})
}

func TestLateCall(t *testing.T) {
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		began := time.Now()
		k := &Call{Verb: VerbNop, Delay: time.Second, HedgeDelay: 300 * time.Millisecond, Deadline: began.Add(time.Minute)}
		if out := p.RoundTrip(t.Context(), k, began); out != Pending || time.Since(began) != k.Delay+k.HedgeDelay {
			t.Fatalf("RoundTrip = %d after %v, want Pending after Delay and HedgeDelay", out, time.Since(began))
		}
		s.respond(s.receive(1)...)
		if out := <-k.Done(); out != Replied {
			t.Errorf("the late call ends with %d, want Replied", out)
		}

		short := &Call{Verb: VerbNop, HedgeDelay: time.Second, Deadline: time.Now().Add(100 * time.Millisecond)}
		if out := p.RoundTrip(t.Context(), short, time.Now()); out != Expired || !time.Now().Equal(short.Deadline) {
			t.Errorf("RoundTrip = %d, %v after the deadline, want Expired at once", out, time.Since(short.Deadline))
		}

		// A call that is withdrawn leaves nothing behind for its next attempt.
		k.Delay = 0
		if !p.Offer(k, time.Now()) {
			t.Fatal("Offer = false, want true")
		}
		synctest.Sleep(k.HedgeDelay)
		if out := p.Withdraw(k); out != Canceled || len(k.Done()) != 0 {
			t.Errorf("Withdraw = %d and leaves %d outcomes, want Canceled and none", out, len(k.Done()))
		}
	})
}

func TestUrgentCallIsAdmitted(t *testing.T) {
	withPipe(t, func(t *testing.T, p *Pipe, s *fakeStream) {
		admitted := func(urgent bool) (n int) {
			for p.Offer(&Call{Verb: VerbNop, Urgent: urgent, Deadline: time.Now().Add(time.Minute)}, time.Now()) {
				n++
			}
			return n
		}
		if got := admitted(false); got != maxCalls {
			t.Errorf("the pipe admits %d calls, want %d", got, maxCalls)
		}
		p.Drain()
		if got := admitted(true); got != maxSlots-maxCalls {
			t.Errorf("a full pipe that drains admits %d urgent calls, want %d", got, maxSlots-maxCalls)
		}
		s.respond(s.receive(maxSlots)...)
		<-p.Gone()
		if got := admitted(true); got != 0 {
			t.Errorf("a closed pipe admits %d urgent calls, want none", got)
		}
	})
}
