package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/store"
)

// sample returns a backup of a store with one file.
func sample(t *testing.T) []byte { return sampleOf(t, 10_000) }

func sampleOf(t *testing.T, n int) []byte {
	return changedSample(t, n, func(_, v []byte) []byte { return v })
}

// changedSample returns a backup with right checksums. change returns the value of each record.
func changedSample(t *testing.T, n int, change func(k, v []byte) []byte) []byte {
	t.Helper()
	st := store.New()
	c := store.Command{Kind: store.Write, Ops: []store.Op{{Path: "/a", Value: bytes.Repeat([]byte("state"), n)}}}
	st.Apply(1, 1, c.Append(nil))
	var state bytes.Buffer
	_, err := checkpoint.WriteStream(&state, checkpoint.Meta{Index: 1}, func(put func(k, v []byte) error) error {
		return st.Snapshot(func(k, v []byte) error { return put(k, change(k, v)) })
	})
	head, headErr := Header{Rev: 7, Files: 3, Size: int64(state.Len())}.Encode()
	if err := errors.Join(err, headErr); err != nil {
		t.Fatal(err)
	}
	return append(head, state.Bytes()...)
}

// TestNewerRecords checks that a program saves the backup of a newer node.
func TestNewerRecords(t *testing.T) {
	newer := changedSample(t, 1, func(k, _ []byte) []byte {
		v := []byte{200}
		sealed := slices.Concat(binary.BigEndian.AppendUint64(nil, uint64(len(k))), k, v)
		return binary.BigEndian.AppendUint64(v, xxhash.Sum64(sealed))
	})
	if _, err := Save(t.Context(), filepath.Join(t.TempDir(), "b"), Options{}, inPieces(newer, 100)); err != nil {
		t.Error(err)
	}
}

// TestDamagedHistory checks that the backup of a node whose version has damaged the history
// is saved, since a restore repairs it.
func TestDamagedHistory(t *testing.T) {
	in, err := Open(t.Context(), "../test/release/testdata/36895c71/damaged.backup.gz", "")
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	_, err = Save(t.Context(), filepath.Join(t.TempDir(), "b"), Options{}, func(w io.Writer) error {
		_, err := io.Copy(w, in)
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// inPieces returns a function that writes b in pieces of n bytes.
func inPieces(b []byte, n int) func(io.Writer) error {
	return func(w io.Writer) error {
		for len(b) > 0 {
			k := min(n, len(b))
			if _, err := w.Write(b[:k]); err != nil {
				return err
			}
			b = b[k:]
		}
		return nil
	}
}

func entries(t *testing.T, dir string) (names []string) {
	t.Helper()
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		names = append(names, e.Name())
	}
	return names
}

func TestSave(t *testing.T) {
	b := sample(t)
	dir := t.TempDir()
	var seen int64
	for _, c := range []struct{ name, filter, back string }{
		{"plain", "", ""}, {"small.gz", "", ""}, {"secret", "tr a-z b-za", "tr b-za a-z"}, {"secret.gz", "gzip", "gzip -d"},
	} {
		file := filepath.Join(dir, c.name)
		for _, piece := range []int{1, 100, 1 << 20} {
			seen = 0
			h, err := Save(t.Context(), file, Options{Filter: c.filter, OnBytes: func(n int) { seen += int64(n) }}, inPieces(b, piece))
			if err != nil || h.Rev != 7 || seen != int64(len(b)) {
				t.Fatalf("%s in pieces of %d: %+v, %v, %d bytes seen", c.name, piece, h, err, seen)
			}
		}
		if h, err := Check(t.Context(), file, c.back); err != nil || h.Files != 3 {
			t.Errorf("%s: %+v, %v", c.name, h, err)
		}
		if c.filter != "" {
			if _, err := Check(t.Context(), file, ""); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s without its filter: %v", c.name, err)
			}
		}
		data, _ := os.ReadFile(file)
		if err := os.WriteFile(file, append(data, "x"...), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Check(t.Context(), file, c.back); !errors.Is(err, ErrDamaged) && c.filter != "gzip" || err == nil {
			t.Errorf("%s with a byte more: %v", c.name, err)
		}
		if err := os.WriteFile(file, data[:len(data)-1], 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Check(t.Context(), file, c.back); !errors.Is(err, ErrDamaged) && c.filter != "gzip" || err == nil {
			t.Errorf("%s with a byte less: %v", c.name, err)
		}
	}
	if _, err := Check(t.Context(), filepath.Join(dir, "plain"), "cat; false"); !errors.As(err, new(*exec.ExitError)) {
		t.Errorf("a filter that fails at its end: %v", err)
	}
}

func TestCheckFindsAChangedByte(t *testing.T) {
	b := sample(t)
	file := filepath.Join(t.TempDir(), "b")
	for _, i := range []int{len(b) / 2, len(b) - 1} { // in the state, and in its SHA-256
		changed := bytes.Clone(b)
		changed[i] ^= 1
		if err := os.WriteFile(file, changed, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Check(t.Context(), file, ""); !errors.Is(err, ErrDamaged) {
			t.Errorf("the check missed a change of byte %d of %d: %v", i, len(b), err)
		}
	}
}

// TestSaveFails checks that after any failure, the previous file is unchanged and
// no other file remains.
func TestSaveFails(t *testing.T) {
	b := sample(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "b")
	if err := os.WriteFile(file, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	long := sampleOf(t, 100_000) // more than the buffer of a pipe
	lost := errors.New("lost")
	bad := bytes.Clone(b)
	bad[len(bad)/2] ^= 1
	badSum := bytes.Clone(b)
	badSum[len(badSum)-1] ^= 1
	badDisk := changedSample(t, 10, func(_, v []byte) []byte { return bytes.Replace(v, []byte("state"), []byte("stale"), 1) })
	for what, c := range map[string]struct {
		filter string
		from   func(io.Writer) error
		want   error
	}{
		"cut":            {"", inPieces(b[:len(b)-1], 100), ErrDamaged},
		"empty":          {"", func(io.Writer) error { return nil }, ErrDamaged},
		"changed":        {"", inPieces(bad, 100), ErrDamaged},
		"wrong SHA-256":  {"", inPieces(badSum, 100), ErrDamaged},
		"error ignored":  {"", func(w io.Writer) error { _, _ = w.Write(badSum); return nil }, ErrDamaged},
		"bad disk":       {"", inPieces(badDisk, 100), ErrDamaged},
		"too long":       {"", inPieces(append(bytes.Clone(b), 0), 100), ErrDamaged},
		"connection":     {"", func(w io.Writer) error { return errors.Join(inPieces(b[:1000], 100)(w), lost) }, lost},
		"filter":         {"exit 3", inPieces(b, 100), nil},
		"filter, at end": {"cat; exit 3", inPieces(b, 100), nil},
		"silent filter":  {"cat >/dev/null", inPieces(b, 100), nil},
		"short filter":   {"head -c 10", inPieces(long, 1000), nil},
	} {
		// Verbs treat EPIPE as a reader that needs no more output.
		_, err := Save(t.Context(), file, Options{Filter: c.filter}, c.from)
		if err == nil || c.want != nil && !errors.Is(err, c.want) || errors.Is(err, syscall.EPIPE) {
			t.Errorf("%s: %v", what, err)
		}
		if now, _ := os.ReadFile(file); string(now) != "old" || len(entries(t, dir)) != 1 {
			t.Errorf("%s: the file has %q, and the directory %q", what, now, entries(t, dir))
		}
	}
	t.Run("full disk", func(t *testing.T) {
		need.Linux(t, "/dev/full")
		full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer full.Close()
		if _, err := Write(t.Context(), full, Options{}, inPieces(b, 1000)); !errors.Is(err, syscall.ENOSPC) {
			t.Error(err)
		}
	})
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Write(t.Context(), w, Options{}, inPieces(b, 1000)); err == nil || errors.Is(err, syscall.EPIPE) {
		t.Errorf("a closed pipe: %v", err)
	}
}

// TestSaveTwice checks that two processes can't write the same file at the same
// time.
func TestSaveTwice(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "b")
	other, err := os.Create(file + PartSuffix)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err := unix.Flock(int(other.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if _, err := Save(t.Context(), file, Options{}, inPieces(sample(t), 1000)); err == nil ||
		!strings.Contains(err.Error(), "being written by another process") {
		t.Errorf("while another process writes: %v", err)
	}
	if err := other.Close(); err != nil { // as if the process was killed
		t.Fatal(err)
	}
	if _, err := Save(t.Context(), file, Options{}, inPieces(sample(t), 1000)); err != nil || len(entries(t, dir)) != 1 {
		t.Errorf("after the other process exited: %v, and the directory has %q", err, entries(t, dir))
	}
}

func TestHeader(t *testing.T) {
	b := sample(t)
	line := b[:bytes.IndexByte(b, '\n')+1]
	newer := bytes.Replace(line, []byte(`{"doozer_backup":1`), []byte(`{"doozer_backup":2`), 1)
	sum := sha256.Sum256(newer)
	_, err := ReadHeader(bufio.NewReader(io.MultiReader(bytes.NewReader(newer), strings.NewReader(hex.EncodeToString(sum[:])+"\n"))))
	if err == nil || !strings.Contains(err.Error(), "use a newer doozer") {
		t.Errorf("a newer format: %v", err)
	}
	for _, text := range []string{"", "x", "{", `{"doozer_backup":1`, strings.Repeat("x", 1<<21), string(line), string(line) + "00\n"} {
		if _, err := ReadHeader(bufio.NewReader(strings.NewReader(text))); !errors.Is(err, ErrDamaged) {
			t.Errorf("%.30q: %v", text, err)
		}
	}
}
