package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
	"github.com/doozer-store/doozer/server/address"
)

// CheckPath returns an error if the value of a flag was mangled by a shell or a
// settings file.
func CheckPath(flag, path string) error {
	switch first := path[0]; {
	case strings.TrimFunc(path, address.IsSpaceOrInvisible) != path:
		return fmt.Errorf("%s %q begins or ends with a space or a control character: remove it", flag, path)
	case strings.ContainsRune(`"'`, rune(first)) && path[len(path)-1] == first:
		return fmt.Errorf("%s %s contains quotes, which an env file does not strip: remove them", flag, path)
	case first == '~', first == '$':
		return fmt.Errorf("%s %s: no shell has expanded the %c: write the whole path", flag, path, first)
	}
	return nil
}

// FlagError adds the flag, and a remedy if there is one, to the error for an
// unusable data directory.
func FlagError(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("--data-dir: %w: make the directory for user %d (mkdir, chown), or use another one", err, os.Getuid())
	}
	return fmt.Errorf("--data-dir: %w", err)
}

// The names in a data directory. The package comment describes them.
const (
	IdentityFile = "identity.json"
	peersFile    = "peers.json"
	pastFile     = "past.json"
	rosterFile   = "nodes.json"
	JoinFile     = "join.json" // the only file that a node writes while it waits to join
	spareFile    = "spare.json"
	LockFile     = "LOCK"
	LogDir       = "log"
	StateFile    = "state.db"
)

// Lock creates the data directory if necessary, and locks it for this process.
func Lock(dir string) (*os.File, error) {
	if err := wholefile.MkdirAll(filepath.Clean(dir)); err != nil {
		return nil, FlagError(err)
	}
	f, err := os.OpenFile(filepath.Join(dir, LockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, FlagError(err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close() // the error of Flock matters more
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("data directory %s is in use by another process: stop that process or use another --data-dir", dir)
		}
		return nil, fmt.Errorf("locking data directory %s: %w", dir, err)
	}
	return f, nil
}

// writeJSON replaces a file in the data directory atomically and syncs it.
func writeJSON(dir, name string, v any) error {
	data, err := encodeJSON(v)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, name)
	if err := wholefile.Write(path, path+".new", data); err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return nil
}

// encodeJSON returns the content of a file in the data directory.
func encodeJSON(v any) ([]byte, error) {
	data, err := json.MarshalIndent(v, "", "\t")
	data = append(data, '\n')
	return append(data, checksumLine(data)...), err
}

// LockStopped locks the data directory of a stopped node, so that no doozerd can
// start on it.
func LockStopped(dir string) (*Identity, *os.File, error) {
	id, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) || IsDamage(err) {
		if info, infoErr := readRejoinInfo(dir); infoErr == nil {
			id, err = info.Identity, nil
		}
	}
	if errors.Is(err, fs.ErrNotExist) && !exists(dir, StateFile) {
		return nil, nil, fmt.Errorf("--data-dir %s is not a data directory: it has no %s", dir, IdentityFile)
	}
	if errors.Is(err, fs.ErrNotExist) || IsDamage(err) {
		return nil, nil, fmt.Errorf("%w, and %s has no good copy: omit this directory, or restore a backup", err, spareFile)
	}
	if err != nil {
		return nil, nil, err
	}
	lock, err := os.Open(filepath.Join(dir, LockFile))
	if errors.Is(err, fs.ErrNotExist) { // no node runs without the file, and a copy may lack it
		lock, err = os.Open(dir)
	}
	if err != nil {
		return nil, nil, err
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = lock.Close() // the error of Flock matters more
		return nil, nil, fmt.Errorf("data directory %s is in use: stop its doozerd first", dir)
	}
	return id, lock, nil
}

// Reopen lets a node start again although a newer timeline has replaced its data.
// The operator must have stopped the nodes of that timeline.
func Reopen(dir string) error {
	_, lock, err := LockStopped(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	t := &RunTracker{dir: dir}
	data, err := os.ReadFile(filepath.Join(dir, pastFile))
	if err == nil {
		err = t.records.decode(data)
	}
	if err != nil {
		return err
	}
	if t.records.Superseded == "" {
		return fmt.Errorf("data directory %s has not been replaced by a restore or recovery: start the node as usual", dir)
	}
	return t.Update(func(r *RunRecords) { r.Superseded = "" })
}

// DropUnfounded empties the directory of a first member whose cluster was never
// founded. Such a directory exists if a member lost its disk and was first started
// as before, without --join. It contains no vote and no log entries. past.json,
// which proves that, is removed last.
func DropUnfounded(dir string, log *slog.Logger) error {
	if t, err := OpenRunTracker(dir); err != nil || !t.fileExists || t.records.Founded {
		return nil // the next OpenRunTracker reports any error
	}
	log.Info("removing the files of a cluster that was never founded, to join a running one", "dir", dir)
	// The log's directory stays, since it may be a mount point.
	files := os.DirFS(dir)
	segments, _ := fs.Glob(files, LogDir+"/*.wal")
	state, _ := fs.Glob(files, StateFile+".*") // other files of package checkpoint
	for _, f := range slices.Concat(state, segments, []string{StateFile, peersFile, rosterFile, spareFile, IdentityFile, pastFile}) {
		path := filepath.Join(dir, f)
		if err := os.RemoveAll(path); err != nil {
			return FlagError(err)
		}
		if err := wholefile.SyncDir(filepath.Dir(path)); err != nil {
			return FlagError(err)
		}
	}
	return nil
}
