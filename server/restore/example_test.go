package restore_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/server/restore"
)

// This program serves the store as it was an hour ago. It is a copy, so it can run beside the
// original cluster.
func ExampleFromBackup() {
	const dir = "/var/lib/doozer-copy"
	ctx := context.Background()
	r, err := restore.FromBackup(ctx, restore.Options{
		From: "/var/backups/doozer", Time: time.Now().Add(-time.Hour), Copy: true, DataDir: dir,
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("restored", r.Files, "files")

	n, err := boot.Start(boot.Config{DataDir: dir, Listen: "127.0.0.1:9046", Web: "false"})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Stop(ctx)
	<-n.Done()
}
