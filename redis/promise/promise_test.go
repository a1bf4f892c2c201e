package promise

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
)

// TestElectors checks which agents may replace a running master whose session has
// ended.
func TestElectors(t *testing.T) {
	t.Parallel()
	accept := &failover.Cmd{Verb: failover.VerbPromote, AcceptLoss: true, Epoch: 5}
	for _, tt := range []struct {
		what, name, electors string
		state                failover.State
		cmd                  *failover.Cmd
		instance             string // of the previous agent of this node
		promised, want       bool
	}{
		{what: "a known node", name: "b", electors: "b m", want: true},
		{what: "a node that promised", name: "b", electors: "b m", promised: true},
		{what: "a node that joined later", name: "d", electors: "b m"},
		{what: "a node that joined later, in an election", name: "d", electors: "b m", state: failover.Electing, want: true},
		{what: "a node that joined later, by an operator's order", name: "d", electors: "b m", cmd: accept, want: true},
		{what: "a master that needs the store", name: "d", want: true},
		{what: "the master's agent, restarted", name: "m", electors: "b m", instance: "i", want: true},
		{what: "the master's agent, on another host", name: "m", electors: "b m", instance: "j"},
	} {
		state := failover.Running
		if tt.state != "" {
			state = tt.state
		}
		v := failover.View{
			Epoch: 5, Cmd: tt.cmd, Register: failover.Register{State: state, Node: "m"}, Conf: failover.DefaultConf(),
			Nodes: []failover.NodeView{{Name: "b"}, {Name: "m", Electors: tt.electors, Instance: tt.instance}},
		}
		p := &Peer{cfg: Config{Name: tt.name, Instance: "i"}}
		p.resume(&v)
		if promised := p.IsBound(); promised != (tt.name == "b") {
			t.Errorf("%s: promised at its start: %v", tt.what, promised)
		}
		p.given.until = time.Time{}
		if tt.promised {
			p.given.extend(time.Hour)
		}
		if got := p.MayReplace(&v); got != tt.want {
			t.Errorf("%s: %v", tt.what, got)
		}
		p.Close()
	}
}

// promisers are the agents, without a Redis, of a failsafe group with the master m
// and the nodes b and c.
type promisers struct {
	t       *testing.T
	m, b, c *Peer
	epoch   int64
	seq     int64
	forMs   int64
}

func newPromisers(t *testing.T) *promisers {
	t.Helper()
	st := fakestore.New().Client()
	conf := failover.DefaultConf()
	conf.Failsafe, conf.TTLms = true, 60_000
	if _, err := failover.Init(t.Context(), st, "g", conf); err != nil {
		t.Fatal(err)
	}
	s, err := session.Open(t.Context(), st, session.TTL(conf.TTL()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	paths := failover.Paths("g")
	ops := []client.Op{client.SetOp(paths.Register(), failover.Register{
		State: failover.Running, Node: "m", Addr: "127.0.0.1:1", Session: s.ID(),
	}.Encode())}
	for _, name := range []string{"m", "b", "c"} {
		n := failover.Node{Name: name, TTLms: conf.TTLms, Electors: "b c m"}
		ops = append(ops, client.SetOp(paths.Node(name), n.Encode()))
	}
	rev, err := st.Txn(t.Context(), client.Txn{Do: ops})
	if err != nil {
		t.Fatal(err)
	}
	p := &promisers{t: t, epoch: rev, forMs: conf.TTLms}
	for name, peer := range map[string]**Peer{"m": &p.m, "b": &p.b, "c": &p.c} {
		f, err := failover.Follow(t.Context(), st, "g")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		*peer = New(Config{
			Store: st, Follower: f, Group: "g", Name: name, Logger: slog.New(slog.DiscardHandler),
			IsMaster: func() bool { return false }, Floor: func(h failover.Position) failover.Position { return h },
		})
		(*peer).given.until = time.Time{} // the promise that an agent assumes at its start
		(*peer).secret.read(t.Context())
		if why := (*peer).Problem(); why != "" {
			t.Fatal(why)
		}
	}
	return p
}

// ask makes m request a promise from b. wire is the handler that responds.
func (p *promisers) ask(wire http.HandlerFunc) error {
	p.t.Helper()
	s := httptest.NewServer(wire)
	defer s.Close()
	p.seq++
	v := p.m.cfg.Follower.View()
	b, _ := v.Node("b")
	b.Web = s.Listener.Addr().String()
	return p.m.received.request(p.t.Context(), s.Client(), &b.Node, &message{
		Group: "g", Epoch: p.epoch, Node: "m", ForMs: p.forMs, To: "b", Seq: p.seq, Nonce: fmt.Sprint(p.seq),
	})
}

func (p *promisers) mustAsk() {
	p.t.Helper()
	if err := p.ask(handler(p.b).ServeHTTP); err != nil {
		p.t.Fatal(err)
	}
}

func handler(p *Peer) http.Handler { return Handler(func(string) *Peer { return p }) }

// TestForgedPromises checks that the master accepts a response only if the
// requested node gave it to this request, and that a node accepts a request only if
// the master sent it, and only once.
func TestForgedPromises(t *testing.T) {
	t.Parallel()
	p := newPromisers(t)
	b, c := handler(p.b), handler(p.c)
	var first *httptest.ResponseRecorder
	var again *http.Request
	if err := p.ask(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		again = r.Clone(context.Background())
		again.Body = io.NopCloser(bytes.NewReader(body))
		r.Body = io.NopCloser(bytes.NewReader(body))
		first = httptest.NewRecorder()
		b.ServeHTTP(first, r)
		replay(w, first)
	}); err != nil {
		t.Fatal(err)
	}
	if !p.b.IsBound() {
		t.Error("b holds no promise")
	}
	for _, tt := range []struct {
		name, why string
		wire      http.HandlerFunc
	}{
		{"an unsigned response", "not signed by b", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"ok":true}`) }},
		{"the response to another request", "not signed by b", func(w http.ResponseWriter, _ *http.Request) { replay(w, first) }},
		{"the response of another node", "the request is for another server", c.ServeHTTP},
		{"a refusal changed into a promise", "not signed by b", func(w http.ResponseWriter, r *http.Request) {
			no := httptest.NewRecorder()
			c.ServeHTTP(no, r)
			w.Header().Set(macHeader, no.Header().Get(macHeader))
			io.WriteString(w, strings.Replace(no.Body.String(), `"ok":false`, `"ok":true`, 1))
		}},
		{"an unsigned request", "not signed by the master", func(w http.ResponseWriter, r *http.Request) {
			r.Header.Del(macHeader)
			b.ServeHTTP(w, r)
		}},
		{"a modified request", "not signed by the master", func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(bytes.Replace(body, []byte(`"for_ms":60000`), []byte(`"for_ms":90000`), 1)))
			b.ServeHTTP(w, r)
		}},
		{"a replayed request", "an old request", func(w http.ResponseWriter, _ *http.Request) { b.ServeHTTP(w, again) }},
	} {
		if err := p.ask(tt.wire); err == nil || !strings.Contains(err.Error(), tt.why) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.why)
		}
	}
	if p.c.IsBound() {
		t.Error("c holds a promise")
	}
	if err := p.ask(b.ServeHTTP); err != nil {
		t.Error("a valid request after that:", err)
	}
}

func replay(w http.ResponseWriter, r *httptest.ResponseRecorder) {
	w.Header().Set(macHeader, r.Header().Get(macHeader))
	w.Write(r.Body.Bytes())
}

// TestSecretChanges checks that there are no promises without the secret, that the
// warning has the remedy, and that agents adopt a new secret.
func TestSecretChanges(t *testing.T) {
	t.Parallel()
	p := newPromisers(t)
	set := func(op client.Op) {
		if _, err := p.b.cfg.Store.Txn(t.Context(), client.Txn{Do: []client.Op{op}}); err != nil {
			t.Fatal(err)
		}
		p.b.secret.read(t.Context())
	}
	set(client.SetOp("/redis-secret/g", []byte("short")))
	err := p.ask(handler(p.b).ServeHTTP)
	if err == nil || !strings.Contains(err.Error(), "/redis-secret/g: it has less than 16 bytes; delete it") {
		t.Error(err)
	}
	set(client.DelOp("/redis-secret/g"))
	if err := p.ask(handler(p.b).ServeHTTP); err == nil {
		t.Error("m got a promise with another secret")
	}
	p.m.secret.read(t.Context())
	if err := p.ask(handler(p.b).ServeHTTP); err != nil {
		t.Error(err)
	}
}
