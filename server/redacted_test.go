package server

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// TestBackupWithExceptions checks that the backup of a caller with exceptions is
// valid and has all files and changes except those.
func TestBackupWithExceptions(t *testing.T) {
	n := startKeyed(t, quota.Limits{}, map[string]string{"page": pageRule, "web": webRule})
	ctx := testContext(t)
	for i := range 200 {
		n.set(t, fmt.Sprintf("/%s/%d", []string{"a", "s"}[i%2], i%70), "value of "+[]string{"a", "s"}[i%2])
	}
	if _, err := fetchBackup(ctx, n.as("web")); err == nil {
		t.Error("a caller without the right to read everything gets a backup")
	}
	for range 2 { // the second time, all changes in the history are omitted
		b, err := fetchBackup(ctx, n.as("page"))
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(b), "value of s") || strings.Contains(string(b), "/s/") || strings.Contains(string(b), "ctl/access") {
			t.Error("the backup contains a file that the rule excepts")
		}
		h, st, err := loadBytes(b)
		if err != nil {
			t.Fatal(err)
		}
		everything, _ := store.CompileGlob("/a/**")
		files := 0
		_, _ = st.Find(everything, &store.Scan{}, func(*store.Event) bool { files++; return true })
		if files != 35 || h.Files != st.Files() || h.Rev > n.machine.Rev() {
			t.Errorf("%d files below /a, and %+v", files, h)
		}
		n.configure(t, store.Config{History: 1})
		for range 100 {
			n.set(t, "/s/x", "value of s")
		}
	}
}

// TestSharesOfBackups checks that one identity can't use all backups of a node, and
// that a node makes at most one copy of its state, and only if it has the memory.
func TestSharesOfBackups(t *testing.T) {
	limits := quota.Limits{State: state.Limits{Memory: 100 << 20}}
	n := startKeyed(t, limits, map[string]string{"all": "read /**", "ops": "admin", "page": pageRule, "page2": pageRule})
	for i := range 8 { // more than the buffers between node and client
		n.set(t, fmt.Sprintf("/%d", i), string(fill(1<<20)))
	}
	ctx, cancel := context.WithCancel(testContext(t))
	for _, who := range []string{"all", "all", "page"} {
		idle, err := doozerpb.NewOperatorClient(n.slowAs(who)).Backup(ctx, &doozerpb.BackupRequest{})
		if err == nil {
			_, err = idle.Recv()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	fetch := func(who string, want doozerpb.Code) {
		t.Helper()
		_, err := fetchBackup(testContext(t), n.as(who))
		if code, _ := codeOf(err); code != want {
			t.Errorf("a backup by %s: %v, want %v", who, err, want)
		}
	}
	fetch("all", doozerpb.Code_OVERLOADED)
	fetch("page2", doozerpb.Code_OVERLOADED)
	fetch("ops", doozerpb.Code_OK)
	cancel()
	poll.Until(t, "the backups to end", func() bool { return n.backups.Load() == 0 })
	fetch("page2", doozerpb.Code_OK)
	for i := range 13 { // 21 MiB in all
		n.set(t, fmt.Sprintf("/more/%d", i), string(fill(1<<20)))
	}
	fetch("page", doozerpb.Code_TOO_LARGE)
	fetch("all", doozerpb.Code_OK)
}
