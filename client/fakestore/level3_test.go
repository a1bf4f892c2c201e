package fakestore_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/doozertest"
)

// TestLevel3 checks large transactions, conditions on directories and versions, in a fake and
// at a node.
func TestLevel3(t *testing.T) {
	t.Run("fake", func(t *testing.T) { checkLevel3(t, fakestore.New().Client()) })
	t.Run("node", func(t *testing.T) {
		doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) { checkLevel3(t, c.Client()) })
	})
}

type transactor interface {
	Txn(context.Context, client.Txn) (int64, error)
	Get(context.Context, string, ...client.ReadOption) (client.File, error)
}

func checkLevel3(t *testing.T, db transactor) {
	var ops []client.Op
	for i := range 10_000 {
		ops = append(ops, client.SetOp(fmt.Sprint("/d/", i), nil))
	}
	rev, err := db.Txn(t.Context(), client.Txn{Do: ops})
	if err != nil {
		t.Fatalf("a transaction of %d files: %v", len(ops), err)
	}
	guarded := client.Txn{If: []client.Cond{client.DirUnchanged("/d", rev)}, Do: ops[:1]}
	if _, err := db.Txn(t.Context(), guarded); err != nil {
		t.Errorf("a condition on an unchanged directory: %v", err)
	}
	if _, err := db.Txn(t.Context(), guarded); !errors.Is(err, client.ErrRevMismatch) || !strings.Contains(err.Error(), "below") {
		t.Errorf("a condition on a changed directory: %v, want a mismatch below it", err)
	}
	if f, err := db.Get(t.Context(), "/d/0"); err != nil || f.Created != rev || f.Version != 2 {
		t.Errorf("get /d/0: %+v, %v; want version 2, created at rev %d", f, err, rev)
	}
}
