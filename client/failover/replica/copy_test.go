package replica

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover/redistest"
)

// TestCopy checks that a copy contains all of the server's data, whether Redis
// sends it from memory or from a file, and that another server can load it.
func TestCopy(t *testing.T) {
	t.Parallel()
	for _, diskless := range []string{"yes", "no"} {
		t.Run("diskless "+diskless, func(t *testing.T) {
			t.Parallel()
			from, to := redistest.Start(t, "repl-diskless-sync "+diskless), redistest.Start(t)
			from.Do("EVAL", "for i = 1, 3000 do redis.call('SET', i, ARGV[1]) end return 1", 0, strings.Repeat("x", 500))
			from.Do("EVAL", "redis.call('SELECT', '7') return redis.call('SET', 'a', 'b')", 0)
			to.Kill()
			f, err := os.Create(filepath.Join(to.Dir, "dump.rdb"))
			if err != nil {
				t.Fatal(err)
			}
			size, err := Copy(t.Context(), Target{Addr: from.Addr}, f)
			if st, e := f.Stat(); err != nil || e != nil || st.Size() != size {
				t.Fatalf("%d bytes: %v, %v", size, err, e)
			}
			f.Close()
			to.Run()
			if got := to.Info("db0") + " " + to.Info("db7"); !strings.HasPrefix(got, "keys=3000,") || !strings.Contains(got, " keys=1,") {
				t.Errorf("it loaded %s", got)
			}
		})
	}
}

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
			io.WriteString(c, "+OK\r\n+FULLRESYNC r 0\r\n"+header+"\r\nREDIS0010")
			c.(*net.TCPConn).CloseWrite()
			io.Copy(io.Discard, c)
		}()
		var got bytes.Buffer
		if _, err := Copy(t.Context(), Target{Addr: lis.Addr().String()}, &got); !errors.Is(err, io.EOF) || header == "$100" && got.String() != "REDIS0010" {
			t.Errorf("%s: %q, %v", header, &got, err)
		}
	}
}
