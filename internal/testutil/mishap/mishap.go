// Package mishap does to files what failing disks and careless copies do.
package mishap

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"testing"
)

// Strike swaps the contents of two files, or damages or removes each of them. It logs what it does.
func Strike(t testing.TB, rng *rand.Rand, a, b string) {
	t.Helper()
	if rng.IntN(4) == 0 {
		Swap(t, a, b)
		return
	}
	if err := errors.Join(harm(t, rng, a), harm(t, rng, b)); err != nil {
		t.Fatal(err)
	}
}

// Swap swaps the contents of two files.
func Swap(t testing.TB, a, b string) {
	t.Helper()
	t.Logf("swap %s and %s", a, b)
	aside := a + ".aside"
	if err := errors.Join(os.Rename(a, aside), os.Rename(b, a), os.Rename(aside, b)); err != nil {
		t.Fatal(err)
	}
}

// harm removes a file, cuts it off, or flips one of its bits.
func harm(t testing.TB, rng *rand.Rand, path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	used := len(bytes.TrimRight(data, "\x00"))
	if used == 0 || rng.IntN(2) == 0 {
		t.Logf("remove %s", path)
		return os.Remove(path)
	}
	at := rng.IntN(used)
	if rng.IntN(2) == 0 {
		t.Logf("cut %s at %d", path, at)
		return os.Truncate(path, int64(at))
	}
	t.Logf("flip a bit of %s at %d", path, at)
	data[at] ^= 1 << rng.IntN(8)
	return os.WriteFile(path, data, 0o600)
}
