package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// checkBlocks checks that each block has the key of its first record, that all keys
// are in ascending order, and that blocks are neither too small nor too large.
func checkBlocks(t *testing.T, db *DB) {
	t.Helper()
	err := db.cur.b.View(func(tx *bbolt.Tx) error {
		var last []byte
		small := 0
		return tx.Bucket([]byte(recordsBucket)).ForEach(func(at, block []byte) error {
			small++
			if small > 1 {
				return fmt.Errorf("a block of less than %d bytes is not the last one", minBlock)
			}
			if len(block) >= minBlock {
				small = 0
			}
			size := len(block)
			largest := 0
			for first := true; len(block) > 0; first = false {
				k, _, end := cutRecord(block)
				switch {
				case end == 0:
					return fmt.Errorf("block %q is invalid", at)
				case first && !bytes.Equal(k, at):
					return fmt.Errorf("block %q begins with %q", at, k)
				case bytes.Compare(k, last) <= 0:
					return fmt.Errorf("%q after %q", k, last)
				}
				last = append(last[:0], k...)
				block = block[end:]
				largest = max(largest, end)
			}
			if size-largest > blockBytes+minBlock {
				return fmt.Errorf("block %q has %d bytes, its largest record %d", at, size, largest)
			}
			return nil
		})
	})
	if err != nil {
		t.Error(err)
	}
}

// Records of all sizes are added and deleted, in the order of their keys and in
// random order. The blocks must remain valid.
func TestBlocks(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	seed := need.Seed()
	rnd := rand.New(rand.NewPCG(seed, 0))
	db := openWith(t, tempPath(t), Options{smallOps: 200, partOps: 150})
	want := contents{}
	for i := range need.Size[uint64](20, 60) {
		changes := map[string]int{} // length of the value, or -1 to delete the record
		for range 1 << rnd.IntN(10) {
			k := fmt.Sprintf("%0*d", 1+rnd.IntN(30), rnd.IntN(400))
			changes[k] = rnd.IntN(1<<rnd.IntN(15)) - 1
			if i%5 == 4 {
				changes[k] = -1
			}
		}
		keys := slices.Sorted(maps.Keys(changes))
		if i%3 == 2 {
			rnd.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		}
		err := db.Commit(Meta{Index: i + 1}, func(put func(k, v []byte) error, del func([]byte) error) error {
			for _, k := range keys {
				if n := changes[k]; n >= 0 {
					want[k] = strings.Repeat("v", n)
					if err := put([]byte(k), []byte(want[k])); err != nil {
						return err
					}
					continue
				}
				delete(want, k)
				if err := del([]byte(k)); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		check(t, db, i+1, want)
		checkBlocks(t, db)
		if t.Failed() {
			t.Fatalf("after commit %d, seed %d", i+1, seed)
		}
	}
}

// An invalid block is reported by Load, and by a Commit that changes it.
func TestBlockThatMakesNoSense(t *testing.T) {
	for _, block := range []string{"", "\x00\x00", "\x01", "\x01\x05kv", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff", "\x01\x01kv\x02"} {
		db := open(t, tempPath(t))
		commit(t, db, 1, contents{"k": "v"})
		editDB(t, db, func(tx *bbolt.Tx) error { return tx.Bucket([]byte(recordsBucket)).Put([]byte("k"), []byte(block)) })
		var corrupt *CorruptError
		if err := db.Load(func(_, _ []byte) error { return nil }); !errors.As(err, &corrupt) {
			t.Errorf("%q: load: %v", block, err)
		}
		if err := db.Commit(Meta{Index: 2}, contents{"l": "w"}.all); block != "" && !errors.As(err, &corrupt) {
			t.Errorf("%q: commit: %v", block, err)
		}
	}
	// The end of a block is read when the block is put back: by the next change in
	// another block, or by the commit.
	for _, last := range []string{"k000001", "k000999"} {
		db := open(t, tempPath(t))
		commit(t, db, 1, numbered(1000, strings.Repeat("v", 100)))
		editDB(t, db, func(tx *bbolt.Tx) error {
			b := tx.Bucket([]byte(recordsBucket))
			k, v := b.Cursor().First()
			return b.Put(k, v[:len(v)-1])
		})
		var corrupt *CorruptError
		if err := db.Commit(Meta{Index: 2}, contents{"k000000": "w", last: "w"}.all); !errors.As(err, &corrupt) {
			t.Errorf("%s: %v", last, err)
		}
	}
}

func FuzzBlock(f *testing.F) {
	f.Add(appendRecord(appendRecord(nil, []byte("a"), []byte("1")), []byte("b"), nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		for len(b) > 0 {
			k, v, end := cutRecord(b)
			if end == 0 {
				return
			}
			if end < 3 || end > len(b) || len(k) == 0 || len(k)+len(v) > end {
				t.Fatalf("a record of %d and %d bytes ends at %d of %d", len(k), len(v), end, len(b))
			}
			b = b[end:]
		}
	})
}

// editDB damages a database by a transaction of bbolt.
func editDB(t *testing.T, db *DB, fn func(tx *bbolt.Tx) error) {
	t.Helper()
	if err := db.cur.b.Update(fn); err != nil {
		t.Fatal(err)
	}
}
