package memnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Net
		l := n.Listen()
		addr := l.Addr().String()
		first, err := n.Dial(t.Context(), addr) // before Accept
		if err != nil {
			t.Fatal(err)
		}
		if far, err := l.Accept(); err != nil || far.RemoteAddr() != first.LocalAddr() {
			t.Errorf("accepted %v, %v", far, err)
		}
		l.(*listener).SetDeadline(time.Now().Add(time.Second))
		if _, err := l.Accept(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Accept at the deadline: %v", err)
		}
		pending, _ := n.Dial(t.Context(), addr)
		l.Close()
		if _, err := pending.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("a connection in the backlog of a closed listener: %v", err)
		}
		if _, err := first.Write([]byte("x")); err != nil {
			t.Errorf("an accepted connection of a closed listener: %v", err)
		}
		if _, err := n.Dial(t.Context(), addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("Dial without a listener: %v", err)
		}
	})
}

func TestRealAddressNeedsElse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var n Net
	if conn, err := n.Dial(t.Context(), l.Addr().String()); err == nil {
		conn.Close()
		t.Error("the zero Net has reached a real listener")
	}
	n.Else = func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	conn, err := n.Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

func TestPipe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := Pipe(nil, nil)
		a.SetDeadline(time.Now().Add(time.Second))
		if n, err := a.Write(make([]byte, bufferSize+1)); n != bufferSize || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d bytes, %v; want a full buffer and a timeout", n, err)
		}
		if _, err := a.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Read after the deadline: %v", err)
		}
		a.SetDeadline(time.Time{})
		text := bytes.Repeat([]byte("doozer "), bufferSize)
		go func() {
			a.Write(text)
			a.Close()
		}()
		if got, err := io.ReadAll(b); err != nil || !bytes.Equal(got[bufferSize:], text) {
			t.Errorf("read %d bytes, %v", len(got), err)
		}
		if _, err := b.Write(text); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("Write to a closed end: %v", err)
		}
		if _, err := a.Read(text); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Read after Close: %v", err)
		}
	})
}
