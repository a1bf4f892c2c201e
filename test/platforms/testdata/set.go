// Set writes its argument to /app/client.
package main

import (
	"context"
	"log"
	"os"

	"github.com/doozer-store/doozer/client"
)

func main() {
	ctx := context.Background()
	c, err := client.Open(ctx, os.Getenv("DOOZER_URI"))
	if err != nil {
		log.Fatal(err)
	}
	if _, err := c.Set(ctx, "/app/client", []byte(os.Args[1])); err != nil {
		log.Fatal(err)
	}
}
