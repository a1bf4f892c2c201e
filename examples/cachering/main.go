// Command cachering is a distributed cache. Its servers are the nodes of a doozer
// ring.
//
//	go install ./examples/cachering
//	doozer ring cache new
//	cachering serve n1 127.0.0.1:9001 &
//	cachering serve n2 127.0.0.1:9002 &
//	cachering put user:42 ann
//	cachering get user:42
//
// A server adds itself to the ring when it starts. If the ring already has a node
// with its name, the server gets the keys of that node, even if it runs on another
// host now. DOOZER_URI is the address of the store.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"sync"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/ring"
)

// name is the name of the ring.
const name = "cache"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "cachering:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	c, err := client.Open(ctx, os.Getenv("DOOZER_URI"))
	if err != nil {
		return err
	}
	defer c.Close()
	if len(args) == 3 && args[0] == "serve" {
		return serve(ctx, c, args[1], args[2])
	}
	live, err := ring.Open(ctx, c, name, ring.Config{})
	if err != nil {
		return err
	}
	defer live.Close()
	switch {
	case len(args) == 2 && args[0] == "get":
		value, err := get(ctx, live.Ring(), args[1])
		if err != nil {
			return err
		}
		fmt.Println(value)
		return nil
	case len(args) == 3 && args[0] == "put":
		return put(ctx, live.Ring(), args[1], args[2])
	}
	return errors.New("usage: serve NODE HOST:PORT | put KEY VALUE | get KEY")
}

// enter adds a node to the ring, or changes its address if it exists. Unless it is
// the first node, it starts in the joining state, because its keys are still on
// other nodes.
func enter(node, addr string) func(*ring.File) error {
	return func(f *ring.File) error {
		switch _, there := f.Nodes[node]; {
		case there:
			return f.SetValue(node, addr, "")
		case len(f.Nodes) == 0:
			return f.Add(node, ring.Spec{Addr: addr})
		}
		return f.Add(node, ring.Spec{Addr: addr, State: ring.Joining})
	}
}

func serve(ctx context.Context, c *client.Client, node, addr string) error {
	lis, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	if _, err := ring.Edit(ctx, c, name, enter(node, lis.Addr().String()), client.Message("started")); err != nil {
		return errors.Join(err, lis.Close())
	}
	srv := &http.Server{Handler: &cache{entries: make(map[string]string)}}
	stop := context.AfterFunc(ctx, func() { srv.Close() })
	defer stop()
	if err := srv.Serve(lis); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// cache handles GET and PUT requests for /KEY.
type cache struct {
	mu      sync.Mutex // guards entries
	entries map[string]string
}

func (s *cache) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if req.Method == http.MethodPut {
		value, err := io.ReadAll(http.MaxBytesReader(w, req.Body, 1<<20))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.entries[req.URL.Path] = string(value)
		return
	}
	s.mu.Lock()
	value, ok := s.entries[req.URL.Path]
	s.mu.Unlock()
	if !ok {
		http.NotFound(w, req)
		return
	}
	io.WriteString(w, value)
}

var errMiss = errors.New("no such entry")

// get reads a key from its owner. While the key moves between nodes it may still be
// on the previous owner only. In this case get copies it to the new owner.
func get(ctx context.Context, r *ring.Ring, key string) (string, error) {
	owner, other := r.Both(key)
	if owner == nil {
		return "", errors.New("the ring has no members")
	}
	value, err := ask(ctx, http.MethodGet, owner, key, "")
	if errors.Is(err, errMiss) && other != nil {
		if value, err = ask(ctx, http.MethodGet, other, key, ""); err == nil {
			_, err = ask(ctx, http.MethodPut, owner, key, value)
		}
	}
	return value, err
}

// put writes to the owner and, while the key moves between nodes, to the other node
// too.
func put(ctx context.Context, r *ring.Ring, key, value string) error {
	owner, other := r.Both(key)
	if owner == nil {
		return errors.New("the ring has no members")
	}
	_, err := ask(ctx, http.MethodPut, owner, key, value)
	if err == nil && other != nil {
		_, err = ask(ctx, http.MethodPut, other, key, value)
	}
	return err
}

func ask(ctx context.Context, method string, n *ring.Node, key, value string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+n.Addr+"/"+url.PathEscape(key), strings.NewReader(value))
	if err != nil {
		return "", err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", fmt.Errorf("node %s: %w", n.Name, err)
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusNotFound {
		return "", errMiss
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	if err != nil {
		return "", fmt.Errorf("node %s: %w", n.Name, err)
	}
	if res.StatusCode != http.StatusOK {
		return "", fmt.Errorf("node %s: %s: %s", n.Name, res.Status, bytes.TrimSpace(body))
	}
	return string(body), nil
}
