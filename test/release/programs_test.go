package release

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	current "github.com/doozer-store/doozer/internal/testutil/programs"
)

func TestMain(m *testing.M) {
	defer current.Remove()
	flag.Set("test.parallel", "4") // the test of a release mostly waits for elections and timeouts
	m.Run()
}

// unpack extracts a tar.gz into dir. Blocks of zeros become holes.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	packed, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	z, err := gzip.NewReader(packed)
	if err != nil {
		t.Fatalf("%s: %v", archive, err)
	}
	in := tar.NewReader(z)
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err == nil && h.Typeflag == tar.TypeReg {
			err = unpackFile(in, h, filepath.Join(dir, h.Name))
		}
		if err != nil {
			t.Fatalf("%s: %v", archive, err)
		}
	}
}

func unpackFile(in io.Reader, h *tar.Header, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, h.FileInfo().Mode().Perm())
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(h.Size); err != nil {
		return err
	}
	block, zeros := make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); ; {
		n, err := io.ReadFull(in, block)
		if !bytes.Equal(block[:n], zeros[:n]) {
			if _, err := f.WriteAt(block[:n], at); err != nil {
				return err
			}
		}
		at += int64(n)
		if err != nil {
			if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
				return nil
			}
			return err
		}
	}
}

// programs are the paths of a doozerd and a doozer of the same version.
type programs struct{ doozerd, doozer string }

// buildIn builds the programs of the module in dir.
func buildIn(t *testing.T, dir string) programs {
	t.Helper()
	bin := t.TempDir()
	cmd := exec.Command("go", "build", "-buildvcs=false", "-o", bin+"/", "./cmd/doozerd", "./cmd/doozer")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s in %s: %v\n%s", strings.Join(cmd.Args, " "), dir, err, out)
	}
	return programs{filepath.Join(bin, "doozerd"), filepath.Join(bin, "doozer")}
}

// git runs git in this tree, and returns its output.
func git(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command("git", args...)
	cmd.Dir = root()
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: this test needs the commit of the previous release (git fetch --unshallow --tags)", cmd, err)
	}
	return strings.TrimSpace(string(out))
}

// source takes a release's source from git, and returns its directory. That is the same in
// every run, because the build cache depends on it.
func source(t *testing.T, release string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	commit := git(t, "rev-parse", "--verify", filepath.Base(release)+"^{commit}")
	dir := filepath.Join(cache, "doozer-test", "releases", commit)
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	archive := filepath.Join(t.TempDir(), "source.tar.gz")
	git(t, "archive", "--output", archive, commit)
	partial := dir + "." + rand.Text()
	defer os.RemoveAll(partial)
	unpack(t, archive, partial)
	if err := os.Rename(partial, dir); err != nil && !errors.Is(err, os.ErrExist) {
		t.Fatal(err)
	}
	return dir
}

// previousRelease is the newest release in testdata. Tests compile no other release.
const previousRelease = "58bc206b"

// buildCurrent builds the programs of this tree.
func buildCurrent(t *testing.T) programs { return programs{current.Doozerd(t), current.Doozer(t)} }

// pack writes a gzip file, and unpackText reads it.
func pack(path string, text []byte) error {
	var out bytes.Buffer
	z, _ := gzip.NewWriterLevel(&out, gzip.BestCompression)
	_, err := z.Write(text)
	return errors.Join(err, z.Close(), os.WriteFile(path, out.Bytes(), 0o666))
}

func unpackText(path string) (string, error) {
	packed, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer packed.Close()
	z, err := gzip.NewReader(packed)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(z)
	return string(text), err
}
