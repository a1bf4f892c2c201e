package integration

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/doozertest"
)

// Each transfer takes longer than the node would wait for a client that has stalled.
func TestSlowTransfers(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		value := strings.Repeat("x", 1<<20)
		web := c.HTTPClient()
		c.SlowClients(doozertest.Link{BitsPerSecond: 40_000})
		receipts := 0
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
			Got1xxResponse: func(int, textproto.MIMEHeader) error {
				receipts++
				return nil
			},
		})
		send := func(method, route, connection, body string) io.Reader {
			req, err := http.NewRequestWithContext(ctx, method, c.Nodes()[0].URL()+route, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Connection", connection)
			req.Header.Set("Accept-Encoding", "identity")
			res, err := web.Do(req)
			if err != nil || res.StatusCode >= 300 {
				t.Fatalf("%s %s = %v, %v, want success", method, route, res, err)
			}
			t.Cleanup(func() { res.Body.Close() })
			return res.Body
		}

		send("PUT", "/v1/files/big/a", "keep-alive", value)
		if receipts != 0 {
			t.Errorf("a PUT that asks for no receipts got %d", receipts)
		}
		send("PUT", "/v1/files/big/b", "keep-alive, doozer-receipts", value)
		if receipts < 50 {
			t.Errorf("a PUT of several minutes got %d receipts, want at least 50", receipts)
		}
		for _, route := range []string{"/v1/log?glob=/big/*&values=true", "/v1/watch?glob=/big/*&snapshot=true"} {
			lines := bufio.NewReader(send("GET", route, "keep-alive", ""))
			for found := 0; found < 2; {
				line, err := lines.ReadString('\n')
				if err != nil {
					t.Fatalf("GET %s ended with %v after %d values, want 2", route, err, found)
				}
				found += len(line) / len(value)
			}
		}
	})
}
