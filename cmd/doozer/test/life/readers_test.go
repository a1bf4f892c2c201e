package life

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/check"
)

const (
	grpcWatcher = "the gRPC watcher"
	httpWatcher = "the HTTP watcher"
	// readPeriod is the time between the local reads of each reader.
	readPeriod = 30 * time.Second
	// httpTimeout limits a request. httpSilence is the time without an event after which
	// the HTTP watcher tries another node.
	httpTimeout = 4 * time.Second
	httpSilence = 20 * time.Second
)

// startReaders starts the watchers and the local readers. No file of the company exists yet.
func (w *world) startReaders() {
	db := w.apps[1]
	rev, err := db.Rev(w.ctx)
	w.must(err)
	w.book.audited = rev
	w.book.files = tree{}
	w.book.streams = map[string][]check.Item{grpcWatcher: nil, httpWatcher: nil}

	w.programs.Go(func() {
		for e, err := range db.Watch(w.ctx, company, client.From(rev+1)) {
			if !w.ok(grpcWatcher, err) {
				return
			}
			w.book.delivered(grpcWatcher, changeOf(e), e.More)
		}
	})
	w.programs.Go(func() {
		nodes := w.site.nodes()
		for i, seen := 0, rev; w.ctx.Err() == nil; i++ {
			n := nodes[i%len(nodes)]
			w.okAt(n, httpWatcher, w.watchHTTP(n, &seen))
			w.sleep(time.Second)
		}
	})
	w.programs.Go(func() {
		r := w.newRand("local reader")
		nodes := w.site.nodes()
		w.every(readPeriod, func() {
			w.checkLocal("local read over gRPC", w.ok, func() ([]byte, time.Duration, error) {
				var age time.Duration
				f, err := db.Get(w.ctx, countFile, client.Local(), client.Served(func(h client.Header) { age = h.Age }))
				return f.Value, age, err
			})
			n := nodes[r.IntN(len(nodes))]
			okAtNode := func(what string, err error) bool { return w.okAt(n, what, err) }
			w.checkLocal("local read over HTTP", okAtNode, func() ([]byte, time.Duration, error) {
				body, header, err := w.get(n, "/v1/files"+countFile+"?local")
				if err != nil {
					return nil, 0, err
				}
				age, err := time.ParseDuration(header.Get("Doozer-Age-Ms") + "ms")
				return body, age, err
			})
		})
	})
}

// checkLocal checks that a local read of the counter is no older than it says. ok judges its error.
func (w *world) checkLocal(what string, ok func(string, error) bool, read func() (value []byte, age time.Duration, err error)) {
	began := time.Now()
	value, age, err := read()
	if !ok(what, err) {
		return
	}
	got, err := strconv.Atoi(string(value))
	if least := w.counter.valueBefore(began.Add(-age)); w.ok(what, err) && got < least {
		w.failf("%s: got %d with the age %v, but %d was acknowledged before that", what, got, age, least)
	}
}

// watchHTTP follows the changes after the rev *seen at one node, as docs/http.md describes.
func (w *world) watchHTTP(n node, seen *int64) error {
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	silence := time.AfterFunc(httpSilence, cancel)
	defer silence.Stop()
	r, err := w.request(ctx, n, fmt.Sprintf("/v1/watch?glob=%s&from=%d", company, *seen+1))
	if err != nil {
		return err
	}
	defer r.Body.Close()

	kind := ""
	for lines := bufio.NewReader(r.Body); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return err
		}
		silence.Reset(httpSilence)
		field, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch {
		case field == "":
			kind = ""
		case field == "event":
			kind = text
		case field == "data" && kind == "problem":
			return errors.New(text)
		case field == "data" && kind == "":
			var step struct {
				Rev     int64
				Changes []struct{ Kind, Path, Value string }
			}
			if err := json.Unmarshal([]byte(text), &step); err != nil {
				return err
			}
			for i, c := range step.Changes {
				e := check.Event{Rev: step.Rev, Path: c.Path, Value: c.Value, Del: c.Kind == "del"}
				w.book.delivered(httpWatcher, e, i+1 < len(step.Changes))
			}
			*seen = step.Rev
		}
	}
}

// request sends a GET request to a node. Any status but 200 is an error.
func (w *world) request(ctx context.Context, n node, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+path, nil)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(path, "/v1/") {
		req.Header.Set("Authorization", "Bearer "+w.token)
	}
	r, err := w.web.Do(req)
	if err != nil {
		return nil, err
	}
	if r.StatusCode != http.StatusOK {
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		return nil, fmt.Errorf("%s at %s: %s: %s", path, n.Name(), r.Status, body)
	}
	return r, nil
}

// get is like request, but returns the whole response.
func (w *world) get(n node, path string) ([]byte, http.Header, error) {
	ctx, cancel := context.WithTimeout(w.ctx, httpTimeout)
	defer cancel()
	r, err := w.request(ctx, n, path)
	if err != nil {
		return nil, nil, err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	return body, r.Header, err
}
