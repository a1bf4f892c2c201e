// Command config shows how to use settings that are stored in doozer. The program
// reads them as a plain struct and receives each change within milliseconds,
// without a restart.
//
//	doozer set /app/config '{"greeting":"hello","limit":10}'
//	go run ./examples/config &
//	doozer set /app/config '{"greeting":"good evening","limit":20}'
//
// Invalid settings are reported and ignored. DOOZER_URI is the address of the
// store.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"

	"github.com/doozer-store/doozer/client"
)

const path = "/app/config"

// Settings contains the settings of the program.
type Settings struct {
	Greeting string `json:"greeting"`
	Limit    int    `json:"limit"`
}

// check returns an error if the settings are invalid.
func (s *Settings) check() error {
	if s.Limit < 1 {
		return fmt.Errorf("limit is %d, want at least 1", s.Limit)
	}
	return nil
}

// defaults are used while the file doesn't exist.
var defaults = Settings{Greeting: "hello", Limit: 1}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	c, err := client.Open(ctx, os.Getenv("DOOZER_URI"))
	if err != nil {
		fmt.Fprintln(os.Stderr, "config:", err)
		os.Exit(1)
	}
	defer c.Close()

	// Any goroutine can read the settings with one atomic load.
	var settings atomic.Pointer[Settings]
	settings.Store(&defaults)
	err = follow(ctx, c, func(s *Settings, rev int64, err error) {
		if err != nil {
			fmt.Fprintf(os.Stderr, "config: keeping the last settings at rev %d: %v\n", rev, err)
			return
		}
		settings.Store(s)
		fmt.Printf("rev %d: %+v\n", rev, *settings.Load())
	})
	if err != nil && !errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, "config:", err)
		os.Exit(1)
	}
}

// follow calls use with the current settings and again after each change. If the
// settings are invalid or access is denied, it passes the error to use. follow runs
// until ctx is done or the store is replaced, even if nodes of the store fail.
func follow(ctx context.Context, c client.Source, use func(s *Settings, rev int64, err error)) error {
	f, err := client.Follow(ctx, c, path)
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		view, err := f.Next(ctx)
		if errors.Is(err, client.ErrDenied) { // the right may return
			use(nil, view.Rev, err)
			continue
		}
		if err != nil {
			return err
		}
		s := defaults
		if file, ok := view.Files[path]; ok {
			dec := json.NewDecoder(bytes.NewReader(file.Value))
			dec.DisallowUnknownFields()
			if err = dec.Decode(&s); err == nil {
				err = s.check()
			}
		}
		use(&s, view.Rev, err)
	}
}
