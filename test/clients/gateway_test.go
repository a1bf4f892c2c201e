package clients_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// unknownClient is a client id that no cluster has assigned.
const unknownClient = "999999999999"

// gateway is an HTTP proxy that injects faults into selected requests. It advertises the
// links as the nodes' addresses. The nodes themselves advertise no loopback address.
type gateway struct {
	t         *testing.T
	transport *http.Transport

	mu         sync.Mutex
	links      map[string]string // guarded by mu; addresses by name of the node
	faults     []fault           // guarded by mu; each applies to one request
	delayed    []func()          // guarded by mu; each sends a request
	expired    map[string]bool   // guarded by mu; has all client ids that were seen
	discovered bool              // guarded by mu; a list with all of links was sent
	joined     []byte            // guarded by mu; gRPC address of the node that has joined, or nil
}

// fault applies the verb kind to the next request that begins with prefix.
type fault struct{ kind, prefix string }

func newGateway(t *testing.T) *gateway {
	g := &gateway{t: t, transport: &http.Transport{}, links: map[string]string{}, expired: map[string]bool{}}
	t.Cleanup(g.transport.CloseIdleConnections)
	return g
}

// serve returns a new address that leads to a node's web port.
func (g *gateway) serve(node string) string {
	forward := &httputil.ReverseProxy{
		Rewrite:        func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: node}) },
		Transport:      g.transport,
		ModifyResponse: g.rewriteStatus,
		ErrorHandler:   func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:       log.New(io.Discard, "", 0),
	}
	ln := loopback.Listen(g.t)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.handle(w, r, forward) })}
	go server.Serve(ln)
	g.t.Cleanup(func() { server.Close() })
	return ln.Addr().String()
}

// advertise sets the web address of a node in responses.
func (g *gateway) advertise(node, link string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.links[node] = link
}

// expect makes the gateway wait for a list that has a new node, with this gRPC address.
func (g *gateway) expect(addr string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.discovered = false
	g.joined = []byte(addr)
}

// tap returns a new address that leads to a node's gRPC port. The gateway sees its responses.
func (g *gateway) tap(node string) string {
	ln := loopback.Listen(g.t)
	g.t.Cleanup(func() { ln.Close() })
	carry := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", node)
		if err != nil {
			return
		}
		go func() {
			io.Copy(server, client)
			server.Close()
		}()
		io.Copy(io.MultiWriter(client, g), server)
	}
	go func() {
		for client, err := ln.Accept(); err == nil; client, err = ln.Accept() {
			go carry(client)
		}
	}()
	return ln.Addr().String()
}

// Write receives the responses of tap, and looks for the address of the new node in them.
func (g *gateway) Write(response []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.joined != nil && bytes.Contains(response, g.joined) {
		g.discovered = true
	}
	return len(response), nil
}

// rewriteStatus puts the addresses of the links into the status of a node.
func (g *gateway) rewriteStatus(resp *http.Response) error {
	if resp.Request.URL.Path != "/v1/status" || resp.StatusCode != http.StatusOK {
		return nil
	}
	var status map[string]any
	err := json.NewDecoder(resp.Body).Decode(&status)
	resp.Body.Close()
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	members, _ := status["members"].([]any)
	for _, m := range members {
		member := m.(map[string]any)
		member["web"] = g.links[member["name"].(string)]
	}
	g.discovered = g.discovered || len(members) == len(g.links)
	body, err := json.Marshal(status)
	resp.Body = io.NopCloser(bytes.NewReader(body))
	resp.Header.Set("Content-Length", strconv.Itoa(len(body)))
	return err
}

func (g *gateway) handle(w http.ResponseWriter, r *http.Request, forward http.Handler) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	switch g.admit(r, forward) {
	case "":
		forward.ServeHTTP(w, r)
		return
	case "bad-gateway":
		forward.ServeHTTP(httptest.NewRecorder(), r)
		http.Error(w, "<h1>Bad Gateway</h1>", http.StatusBadGateway)
		return
	case "lose-reply":
		forward.ServeHTTP(httptest.NewRecorder(), r)
	}
	panic(http.ErrAbortHandler) // closes the connection
}

// admit returns the kind of fault for a request, or "". It keeps a delayed request, and
// replaces a client id that has expired.
func (g *gateway) admit(r *http.Request, forward http.Handler) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if id, number, ok := strings.Cut(r.Header.Get("Doozer-Write-Id"), "-"); ok {
		if g.expired[id] {
			r.Header.Set("Doozer-Write-Id", unknownClient+"-"+number)
		} else {
			g.expired[id] = false
		}
	}
	if len(g.faults) == 0 || !strings.HasPrefix(r.Method+" "+r.URL.Path, g.faults[0].prefix) {
		return ""
	}
	kind := g.faults[0].kind
	g.faults = g.faults[1:]
	if kind == "delay" {
		late := r.Clone(context.Background())
		g.delayed = append(g.delayed, func() { forward.ServeHTTP(httptest.NewRecorder(), late) })
	}
	return kind
}

// step performs a step. It returns errors.ErrUnsupported if a gateway has no such verb.
func (g *gateway) step(verb string, args fields) (fields, error) {
	if verb == "deliver" {
		return nil, g.deliver()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	switch verb {
	case "lose-request", "lose-reply", "bad-gateway", "delay":
		for range args.number("count", 1) {
			g.faults = append(g.faults, fault{verb, args["prefix"]})
		}
	case "expire":
		for id := range g.expired {
			g.expired[id] = true
		}
	case "link":
		return fields{"faults": strconv.Itoa(len(g.faults)), "discovered": strconv.FormatBool(g.discovered)}, nil
	default:
		return nil, errors.ErrUnsupported
	}
	return nil, nil
}

// deliver sends the delayed requests and waits for their responses.
func (g *gateway) deliver() error {
	g.mu.Lock()
	delayed := g.delayed
	g.delayed = nil
	g.mu.Unlock()
	if len(delayed) == 0 {
		return errors.New("no request was delayed")
	}
	for _, send := range delayed {
		send()
	}
	return nil
}
