// Writer is the client beside the tests of Kubernetes. It holds a lock, and writes ten numbered
// files a second to the store in DOOZER_URI. It prints each event as a line: the time in
// milliseconds, and then "wrote PATH", "failed REASON", "locked NAME" or "lost REASON".
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
)

// writeTimeout is half of a client's default, so that a short loss of the majority fails a write.
const writeTimeout = 5 * time.Second

func main() {
	c, err := client.Open(context.Background(), os.Getenv("DOOZER_URI"), client.WithoutWait())
	if err != nil {
		log.Fatal(err)
	}
	go func() { // runs until the pod is deleted
		for {
			report("lost", hold(c))
			time.Sleep(time.Second)
		}
	}()
	for n := 0; ; n++ {
		write(c, fmt.Sprint("/load/", n))
		time.Sleep(100 * time.Millisecond)
	}
}

func report(kind string, detail any) {
	fmt.Println(time.Now().UnixMilli(), kind, detail)
}

func write(c *client.Client, path string) {
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	if _, err := c.Set(ctx, path, nil); err != nil {
		report("failed", err)
		return
	}
	report("wrote", path)
}

// hold holds the lock with the default TTL. It returns why the lock was lost, or not acquired.
func hold(c *client.Client) error {
	s, err := session.Open(context.Background(), c)
	if err != nil {
		return err
	}
	defer s.Close()
	held, err := lock.Acquire(context.Background(), s, "writer")
	if err != nil {
		return err
	}
	report("locked", held.Name())
	<-held.Context().Done()
	return context.Cause(held.Context())
}
