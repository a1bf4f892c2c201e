package checkpoint

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// TestColdFile counts the reads of a file of 8 MiB, or 2,048 pages of the kernel, that is not cached.
func TestColdFile(t *testing.T) {
	const records = 8192
	value := strings.Repeat("v", 1000)
	scattered := contents{}
	for i := range 16 {
		scattered[fmt.Sprintf("k%06d", i*records/16)] = value
	}
	for _, row := range []struct {
		name       string
		work       func(*testing.T, *DB)
		waits, mib int64 // at most
	}{
		{"an export", func(t *testing.T, db *DB) { export(t, db) }, 256, 16},
		{"a commit of all records", func(t *testing.T, db *DB) { commit(t, db, 2, numbered(records, value)) }, 256, 16},
		{"a scattered commit", func(t *testing.T, db *DB) { commit(t, db, 2, scattered) }, 256, 1},
	} {
		t.Run(row.name, func(t *testing.T) {
			db := open(t, tempPath(t))
			commit(t, db, 1, numbered(records, value))
			releasePages(db.cur.b)
			wholefile.DropCache(db.cur.file, 0, db.Size())
			before := usage(t)
			row.work(t, db)
			after := usage(t)
			waits := int64(after.Majflt - before.Majflt)
			bytes := int64(after.Inblock-before.Inblock) * 512
			if bytes == 0 {
				t.Skip("the temporary directory is not on a disk")
			}
			if waits > row.waits || bytes>>20 > row.mib {
				t.Errorf("%d waits for %d MiB, want at most %d and %d", waits, bytes>>20, row.waits, row.mib)
			}
		})
	}
}

func usage(t *testing.T) (u syscall.Rusage) {
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return u
}
