package replica

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestTruncatedCopy checks that a transfer that ends early is an error.
func TestTruncatedCopy(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"$100", "$EOF:" + strings.Repeat("m", 40)} {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer lis.Close()
		go func() { // ends with the listener or the connection
			c, err := lis.Accept()
			if err != nil {
				return
			}
			defer c.Close()
			io.WriteString(c, "+OK\r\n-ERR unknown option\r\n+FULLRESYNC r 0\r\n"+header+"\r\nREDIS0010")
			c.(*net.TCPConn).CloseWrite()
			io.Copy(io.Discard, c)
		}()
		var got bytes.Buffer
		if _, err := Copy(t.Context(), Target{Addr: lis.Addr().String()}, &got); !errors.Is(err, io.EOF) || header == "$100" && got.String() != "REDIS0010" {
			t.Errorf("%s: %q, %v", header, &got, err)
		}
	}
}

// TestSlowCopy checks that only silence ends a copy. Before its reply, Redis waits for a running
// BGSAVE. After it, Redis may write the copy to disk.
func TestSlowCopy(t *testing.T) {
	saving := strings.Repeat("\n", 600)
	for _, tt := range []struct {
		name, sent string // at one byte per second
		want       error
	}{
		{"before the reply", saving + "+FULLRESYNC r 0\r\n$5\r\nREDIS", nil},
		{"after the reply", "+FULLRESYNC r 0\r\n" + saving + "$5\r\nREDIS", nil},
		{"silence", saving, os.ErrDeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			agent, redis := net.Pipe()
			defer agent.Close()
			go io.Copy(io.Discard, redis)
			go func() {
				for _, b := range []byte(tt.sent) {
					time.Sleep(time.Second)
					redis.Write([]byte{b})
				}
			}()
			var got bytes.Buffer
			_, err := newConn(agent).copyAll(&got)
			if !errors.Is(err, tt.want) || err == nil && got.String() != "REDIS" {
				t.Errorf("%s: %q, %v; want error %v", tt.name, &got, err, tt.want)
			}
		})
	}
}

func TestParse(t *testing.T) {
	const set = "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$2\r\n\r\n\r\n"
	const ping, sel = "*1\r\n$4\r\nPING\r\n", "*2\r\n$6\r\nSELECT\r\n$2\r\n11\r\n"
	for _, c := range []struct {
		in, raw string
		count   int64
		selects bool
		rest    int
		bad     bool
	}{
		{"", "", 0, false, 0, false},
		{set, set, 1, false, 0, false},
		{ping + set + ping, set, 1, false, 0, false},
		{sel + set, sel + set, 1, true, 0, false},
		{set + sel, set + sel, 1, false, 0, false},
		{set + set[:10], set, 1, false, 10, false},
		{set + "*", set, 1, false, 1, false},
		{set + "*3\r\n$3\r\nSET\r\n$", set, 1, false, 14, false},
		{"PING\r\n", "", 0, false, 0, true},
		{"*x\r\n", "", 0, false, 0, true},
		{"*1\r\n*4\r\n", "", 0, false, 0, true},
		{"*00000000000000000000000000000000000001\r\n", "", 0, false, 0, true},
	} {
		got, err := Parse([]byte(c.in))
		if (err != nil) != c.bad || err != nil && !errors.Is(err, ErrProtocol) {
			t.Errorf("%q: %v", c.in, err)
		}
		if err == nil && (string(got.Raw) != c.raw || got.Count != c.count || got.Selects != c.selects || got.Rest != c.rest) {
			t.Errorf("%q: %+v", c.in, got)
		}
	}
	if db, ok := LastSelect([]byte("rest\r\n" + sel + set)); !ok || db != 11 {
		t.Error(db, ok)
	}
	if db, ok := LastSelect([]byte(set)); ok {
		t.Error(db)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nb\r\n"))
	f.Add([]byte("*1\r\n$4\r\nPING\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n0"))
	f.Fuzz(func(t *testing.T, in []byte) {
		c, err := Parse(in)
		if err == nil && (len(c.Raw)+c.Rest > len(in) || c.Count < 0) {
			t.Errorf("%+v of %q", c, in)
		}
		LastSelect(in)
	})
}
