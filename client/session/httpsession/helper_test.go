package httpsession

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	doozerpb "github.com/doozer-store/doozer/proto"
)

const ttl = session.DefaultTTL

// node is a Service with its connection to the store.
type node struct {
	*Service
	client *fakestore.Client
}

type identityKey struct{}

// startNode returns a node that grants all rights to every identity.
func startNode(t *testing.T, st *fakestore.Store) *node {
	n := &node{client: st.Client()}
	n.Service = New(Config{
		Open: func() (session.Store, error) { return n.client, nil },
		Authorize: func(ctx context.Context, _ Right, _ string) (string, error) {
			identity, _ := ctx.Value(identityKey{}).(string)
			return identity, nil
		},
	})
	t.Cleanup(n.Close)
	return n
}

// response has the fields of all responses. After an error, only code, Path and
// detail are set.
type response struct {
	status    int
	code      doozerpb.Code
	detail    string
	Session   string
	LastsMs   int64 `json:"lasts_ms"`
	Held      bool
	Token     int64
	Path      string
	Ahead     int
	Overdue   bool
	Released  any
	Places    []placeInfo
	Instances []instanceInfo
}

// send sends a request such as `PUT /v1/locks/a {"session":"..."}`.
func (n *node) send(ctx context.Context, format string, args ...any) (r response) {
	method, rest, _ := strings.Cut(fmt.Sprintf(format, args...), " ")
	target, body, _ := strings.Cut(rest, " ")
	path, rawQuery, _ := strings.Cut(target, "?")
	query, _ := url.ParseQuery(rawQuery)
	code, out, err := n.Serve(ctx, method, path, query, []byte(body))
	if err != nil {
		e := status.Convert(err).Details()[0].(*doozerpb.Error)
		return response{code: e.Code, Path: e.Path, detail: e.Message}
	}
	text, _ := json.Marshal(out)
	if err := json.Unmarshal(text, &r); err != nil {
		panic(err)
	}
	r.status = code
	return r
}

// want is like send, but fails the test unless the response has the given status.
func (n *node) want(t *testing.T, status int, format string, args ...any) response {
	t.Helper()
	r := n.send(t.Context(), format, args...)
	if r.status != status {
		t.Fatalf("%s: %+v, want status %d", fmt.Sprintf(format, args...), r, status)
	}
	return r
}

// fails is like want, for an error.
func (n *node) fails(t *testing.T, code doozerpb.Code, format string, args ...any) response {
	t.Helper()
	r := n.send(t.Context(), format, args...)
	if r.code != code {
		t.Fatalf("%s: %+v, want %v", fmt.Sprintf(format, args...), r, code)
	}
	return r
}

// open opens a session that sends no heartbeats.
func (n *node) open(t *testing.T) string {
	t.Helper()
	return n.want(t, 201, "POST /v1/sessions").Session
}

// live opens a session that sends heartbeats until kill is called.
func (n *node) live(t *testing.T) (id string, kill func()) {
	t.Helper()
	id = n.open(t)
	ctx, kill := context.WithCancel(t.Context())
	go func() {
		for {
			select {
			case <-time.After(ttl / 3):
				n.send(ctx, "PUT /v1/sessions/%s", id)
			case <-ctx.Done():
				return
			}
		}
	}()
	return id, kill
}

// await waits until the first place of a session holds a lock, and returns how long
// that took.
func (n *node) await(t *testing.T, name, id string) time.Duration {
	t.Helper()
	start := time.Now()
	for time.Since(start) < 10*ttl {
		switch r := n.send(t.Context(), "GET /v1/locks/%s?session=%s&wait_ms=4000", name, id); r.status {
		case 200:
			return time.Since(start)
		case 0:
			t.Fatalf("wait for %s: %+v", name, r)
		}
	}
	t.Fatalf("%s is not held after %v", name, time.Since(start))
	return 0
}
