package environ

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

func TestAwaitHealth(t *testing.T) {
	const failed = "--check after 10.0s: status 500"
	for _, row := range []struct {
		name   string
		settle time.Duration
		// results has one for each second: + passes, - fails and ? hangs. The last one repeats.
		results string
		took    time.Duration
		want    string
	}{
		{"healthy", defaultSettle, "+", 10 * time.Second, "<nil>"},
		{"slow start", defaultSettle, "---------+", 19 * time.Second, "<nil>"},
		{"early relapse", defaultSettle, "+++-+", 14 * time.Second, "<nil>"},
		{"late relapse", defaultSettle, "-----+++++++-+", 12 * time.Second, failed},
		{"unhealthy", defaultSettle, "-", 10 * time.Second, failed},
		{"hang", defaultSettle, "?", 11 * time.Second, "--check after 10.0s: no response"},
		{"long settle", 5 * time.Minute, "--+", 12 * time.Second, "<nil>"},
		{"short settle", 2 * time.Second, "+", 2 * time.Second, "<nil>"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := awaitHealth(t.Context(), row.settle, func(ctx context.Context) error {
				switch row.results[min(int(time.Since(began).Seconds()), len(row.results)-1)] {
				case '+':
					return nil
				case '?':
					<-ctx.Done()
				}
				return errors.New("status 500")
			})
			if got := fmt.Sprint(err); got != row.want || time.Since(began) != row.took {
				t.Errorf("%s: %s after %v, want %s after %v", row.name, got, time.Since(began), row.want, row.took)
			}
		})
	}
}

func TestCheckByURL(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, _ := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/"))
		if _, password, ok := r.BasicAuth(); status == http.StatusUnauthorized && ok && password == "s3cret" {
			status = http.StatusOK
		}
		w.Header().Set("Location", "/200")
		w.WriteHeader(status)
	})
	plain, secure := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer secure.Close()
	u, _ := url.Parse(plain.URL)
	c := &command{Env: &cli.Env{Environ: []string{"HOST=127.0.0.1", "PORT=1"}}}
	v := variables{"PORT": u.Port(), "PASSWORD": "s3cret", "ODD": "s3cret\x7f", "CLOSED": loopback.Addr(t)}
	for check, want := range map[string]string{
		"http://$HOST:${PORT}/200":           "<nil>",
		"HTTP://$HOST:$PORT/204":             "<nil>",
		secure.URL + "/200":                  "<nil>",
		"http://a:$PASSWORD@$HOST:$PORT/401": "<nil>",
		plain.URL + "/401":                   "status 401",
		plain.URL + "/302":                   "status 302",
		plain.URL + "/500":                   "status 500",
		"http://$CLOSED/$PASSWORD":           "connection refused",
		"https://$HOST:$PORT/$PASSWORD":      "no response",
		"http://$HOST:$PORT/$ODD":            "the URL is invalid",
		"http://$HOST:$PROT/200":             "the URL needs a value for $PROT",
	} {
		c.check = check
		if got := fmt.Sprint(c.runCheck(t.Context(), v)); got != want {
			t.Errorf("%s: %s, want %s", check, got, want)
		}
	}
}
