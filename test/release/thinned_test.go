package release

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestThinnedBackup verifies and restores a backup in which one client has filled the
// history. Another one set /app/limit to 100 and then to 9999, while the busy client
// counted to 1500 in /hot. The old value of the setting must be found and reverted.
func TestThinnedBackup(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return
	}
	now := buildCurrent(t)
	backup := filepath.Join(home(), "36895c71", "thinned.backup.gz")
	if got := play(t, "", now, "doozerd verify "+backup); got.status != 0 {
		t.Errorf("verify: status %d", got.status)
	}
	cl, addr := restore(t, now, backup, "")
	const first = `first=$(doozer log /app/limit -o json | head -1 | jq .rev); `
	for _, row := range []struct {
		line string
		want result
	}{
		{"doozer log /app/limit 2>&1 | grep -c -e ' set ' -e 'complete from rev'", result{"3\n", 0}},
		{"doozer log /app/limit -n 1 --from $(doozer rev) 2>&1", result{"", 0}},
		{first + "doozer get /hot --rev $((first+10))", result{"", 2}},
		{first + `doozer get /app/limit --rev $((first+10)) 2>&1 | grep -c "read at rev $first"`, result{"1\n", 0}},
		{first + "doozer revert '/**' --to $first", result{"", 2}},
		{first + "doozer dump '/**' --rev $first", result{"", 2}},
		{first + "doozer revert /app/limit --to $first >/dev/null && doozer get /app/limit", result{"100", 0}},
		{"doozer get /hot", result{"1500", 0}},
	} {
		if got := play(t, addr, now, row.line); got != row.want {
			t.Errorf("%s: %+v, want %+v", row.line, got, row.want)
		}
	}
	for ev, err := range cl.Log(testContext(t), "/app/limit", client.Thinned(func(int64) {})) {
		if err == nil {
			_, err = cl.Wait(testContext(t), "/hot", ev.Rev)
		}
		if !errors.Is(err, client.ErrTooLate) {
			t.Errorf("wait from rev %d: %v", ev.Rev, err)
		}
		break
	}
}

// TestDamagedBackup restores a backup in which thinning has discarded half of a move, as a
// file and as the only backup of an archive.
func TestDamagedBackup(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return
	}
	now := buildCurrent(t)
	backup := filepath.Join(home(), "36895c71", "damaged.backup.gz")
	if got := play(t, "", now, "doozerd verify "+backup+" 2>&1"); got.status != 0 || !strings.Contains(got.output, "history is damaged") {
		t.Errorf("verify: %+v, want status 0 and a warning", got)
	}
	archive := t.TempDir()
	play(t, "", now, "cp "+backup+" "+archive)
	for _, from := range []string{backup, archive} {
		_, addr := restore(t, now, from, "")
		got := play(t, addr, now, "echo $(doozer get /app/limit) $(doozer get /done/a) $(doozer get /in/a)")
		if want := "10 1\n"; got.output != want {
			t.Errorf("restored from %s: the values are %q, want %q", from, got.output, want)
		}
	}
}
