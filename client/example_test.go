package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"
	"time"

	"github.com/doozer-store/doozer/client"
)

// startNode stands in for your cluster.
var startNode = client.StartFakeNode

// Open a client, write a file and read it back.
func Example() {
	target, stop := startNode() // in a program, a key file or "h1:8046,h2:8046"
	defer stop()

	ctx := context.Background()
	c, err := client.Open(ctx, target)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Set(ctx, "/app/greeting", []byte("hello"), client.Message("first words")); err != nil {
		log.Fatal(err)
	}
	f, err := c.Get(ctx, "/app/greeting")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s at rev %d\n", f.Value, f.Rev)
	// Output: hello at rev 1
}

// Compare and set: write a new value only if the file has not changed since it was
// read.
func ExampleClient_Set() {
	save := func(ctx context.Context, c *client.Client, read client.File, edited []byte) error {
		_, err := c.Set(ctx, read.Path, edited, client.IfRev(read.Rev))
		if changed, ok := errors.AsType[*client.RevMismatchError](err); ok {
			return fmt.Errorf("it has changed, at rev %d", changed.Rev)
		}
		return err
	}
	_ = save
}

// Increment a counter that other clients also increment.
func ExampleClient_Update() {
	count := func(ctx context.Context, c *client.Client) error {
		_, err := c.Update(ctx, "/app/visits", func(f client.File) ([]byte, error) {
			if f.Rev == 0 {
				return []byte("1"), nil // the file did not exist
			}
			n, err := strconv.Atoi(string(f.Value))
			return []byte(strconv.Itoa(n + 1)), err
		})
		return err
	}
	_ = count
}

// Write a file only if a lock is still held: the store rejects the write if the
// lock's file has changed since this client acquired the lock.
func ExampleClient_Txn() {
	write := func(ctx context.Context, c *client.Client, token int64) error {
		_, err := c.Txn(ctx, client.Txn{
			If: []client.Cond{client.Unchanged("/lock/printer", token)},
			Do: []client.Op{client.SetOp("/printer/job", []byte("42")), client.DelOp("/printer/idle")},
		})
		if lost, ok := errors.AsType[*client.RevMismatchError](err); ok {
			return fmt.Errorf("the lock was taken over at rev %d", lost.Rev)
		}
		return err
	}
	_ = write
}

// Set a deadline, and handle the case that the outcome is unknown.
func ExampleClient_Del() {
	remove := func(c *client.Client) {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		switch _, err := c.Del(ctx, "/app/old"); {
		case err == nil:
			fmt.Println("deleted")
		case errors.Is(err, client.ErrUnknownOutcome):
			fmt.Println("perhaps deleted: look before you do it again")
		case errors.Is(err, client.ErrNotExist):
			fmt.Println("there was none")
		default:
			fmt.Println("not deleted:", err)
		}
	}
	_ = remove
}

// Maintain a copy of a part of the tree.
func ExampleClient_Watch() {
	mirror := func(ctx context.Context, c *client.Client) error {
		files := make(map[string][]byte)
		for ev, err := range c.Watch(ctx, "/app/**", client.Snapshot()) {
			if err != nil {
				return err
			}
			if ev.Del {
				delete(files, ev.Path)
			} else {
				files[ev.Path] = ev.Value
			}
			if !ev.More {
				fmt.Println(len(files), "files")
			}
		}
		return nil
	}
	_ = mirror
}

// Reload a program's settings, without ever using half of a transaction.
func ExampleClient_WatchSteps() {
	reload := func(ctx context.Context, c *client.Client, use func(settings map[string]string)) error {
		settings := make(map[string]string)
		for step, err := range c.WatchSteps(ctx, "/app/*", client.Snapshot()) {
			if err != nil {
				return err
			}
			for _, ev := range step.Events {
				if ev.Del {
					delete(settings, ev.Path)
				} else {
					settings[ev.Path] = string(ev.Value)
				}
			}
			use(settings) // the settings at step.Rev
		}
		return nil
	}
	_ = reload
}

// Retry until the store is available.
func ExampleRetryable() {
	report := func(c *client.Client, state []byte) error {
		for {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			_, err := c.Set(ctx, "/app/state", state)
			cancel()
			if !client.Retryable(err) {
				return err // succeeded, rejected, or unknown: see ErrUnknownOutcome
			}
			log.Println(err)
			time.Sleep(time.Second)
		}
	}
	_ = report
}

// Read all files under a directory, at one rev.
func ExampleClient_Walk() {
	show := func(ctx context.Context, c *client.Client) error {
		for f, err := range c.Walk(ctx, "/app/**") {
			if err != nil {
				return err
			}
			fmt.Println(f.Path, len(f.Value))
		}
		return nil
	}
	_ = show
}

// Change a file only if it exists: it may have been deleted on purpose.
func ExampleIfExists() {
	limit := func(ctx context.Context, c *client.Client) error {
		_, err := c.Set(ctx, "/app/limit", []byte("30"), client.IfExists())
		if errors.Is(err, client.ErrRevMismatch) {
			return errors.New("the app has no limit")
		}
		return err
	}
	_ = limit
}

// chroot is a client that has access to the files of one directory only.
type chroot struct {
	*client.Client
	dir string
}

// Get reads a file of the directory. It rejects options that it does not support.
func (c chroot) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	if cfg := client.ReadConfigOf(opts...); cfg.Rev != 0 {
		return client.File{}, errors.New("only the present is shown")
	}
	return c.Client.Get(ctx, c.dir+path, opts...)
}

// A wrapper can read the options of its callers.
func ExampleReadConfigOf() {
	_, err := chroot{dir: "/app"}.Get(context.Background(), "/config", client.AtRev(7))
	fmt.Println(err)
	// Output: only the present is shown
}
