// Godriver makes the calls of the Go client for the scenarios of test/clients. The
// documentation of that package describes its input and output.
//
// With -command, it acquires locks by running "doozer lock".
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"os"
	"os/signal"
	"sync"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
)

// request has the fields of all verbs.
type request struct {
	ID, Of int
	Do     string

	URI       string
	Routes    map[string]string
	TTLMs     int64 `json:"ttl_ms"`
	TimeoutMs int64 `json:"timeout_ms"`

	Path, Glob string
	Value      []byte
	IfRev      *int64 `json:"if_rev"`
	Set        map[string][]byte
	Delete     []string
	Unchanged  map[string]int64

	Name, Addr, Mode string
	Meta             map[string]string
	Limit            int
	WaitMs           *int64 `json:"wait_ms"`
}

type response map[string]any

func main() {
	d := new(driver)
	flag.BoolVar(&d.command, "command", false, `acquire locks with "doozer lock"`)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	go func() {
		defer stop()
		serve(ctx, d)
	}()
	<-ctx.Done()
	if err := d.close(); err != nil {
		log.Fatal(err)
	}
}

// serve performs the requests on stdin, each in its own goroutine.
func serve(ctx context.Context, d *driver) {
	var mu sync.Mutex // guards out
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var req request
		if err := in.Decode(&req); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		ctx, cancel := context.WithCancel(ctx)
		d.cancels.Store(req.ID, cancel)
		go func() {
			resp, err := d.do(ctx, req)
			if err != nil {
				resp = failure(err)
			} else if resp == nil {
				resp = response{}
			}
			resp["id"] = req.ID
			mu.Lock()
			defer mu.Unlock()
			if err := out.Encode(resp); err != nil {
				log.Fatal(err)
			}
		}()
	}
}

// classes maps errors to their classes. The first match counts.
var classes = []struct {
	err   error
	class string
}{
	{session.ErrLost, "LockLost"},
	{session.ErrClosed, "LockLost"},
	{errTimeout, "Timeout"},
	{lock.ErrHeld, "Busy"},
	{lock.ErrConf, "Conflict"},
	{client.ErrUnknownOutcome, "UnknownOutcome"},
	{context.Canceled, "Cancelled"},
	{client.ErrNotExist, "NotFound"},
	{client.ErrRevMismatch, "Conflict"},
	{client.ErrDenied, "Denied"},
	{client.ErrUnreachable, "Unavailable"},
	{client.ErrNoQuorum, "Unavailable"},
	{context.DeadlineExceeded, "Unavailable"},
}

func failure(err error) response {
	resp := response{"error": "Error", "message": err.Error()}
	for _, c := range classes {
		if errors.Is(err, c.err) {
			resp["error"] = c.class
			break
		}
	}
	if e, ok := errors.AsType[*client.RevMismatchError](err); ok {
		resp["path"], resp["rev"] = e.Path, e.Rev
	}
	return resp
}
