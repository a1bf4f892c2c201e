package boot_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/server/boot"
)

// This program runs a store of one node, and uses it like any other.
func ExampleStart() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "doozer")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	n, err := boot.Start(boot.Config{DataDir: dir, Listen: "127.0.0.1:0", Web: "false"})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Stop(ctx)

	c, err := client.Open(ctx, n.Addr())
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Set(ctx, "/greeting", []byte("hello")); err != nil {
		log.Fatal(err)
	}
	f, err := c.Get(ctx, "/greeting")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", f.Value)
	// Output: hello
}
