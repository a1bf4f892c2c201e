package restore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
	"github.com/doozer-store/doozer/server/datadir"
)

// copyFiles copies the checkpoint and the segments of a data directory, as far as they exist
// and the disk can read them. It returns the names of those that it has not read completely.
// Their copies are empty or damaged, so that checksums decide what is intact.
func copyFiles(ctx context.Context, from, to string) (unreadable []string, err error) {
	if err := os.MkdirAll(filepath.Join(to, datadir.LogDir), 0o700); err != nil {
		return nil, err
	}
	names := []string{datadir.StateFile, datadir.StateFile + ".redo"}
	segments, err := os.ReadDir(filepath.Join(from, datadir.LogDir))
	switch {
	case errors.Is(err, syscall.EIO):
		unreadable = append(unreadable, datadir.LogDir)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	for _, s := range segments {
		if strings.HasSuffix(s.Name(), ".wal") {
			names = append(names, filepath.Join(datadir.LogDir, s.Name()))
		}
	}
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		whole, err := copyFile(filepath.Join(from, name), filepath.Join(to, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err == nil && !whole {
			unreadable = append(unreadable, name)
		}
	}
	return unreadable, nil
}

// copyFile copies what the disk can read of a file, and reports whether that is all of it.
func copyFile(from, to string) (whole bool, err error) {
	in, err := os.Open(from)
	if errors.Is(err, syscall.EIO) {
		return false, os.WriteFile(to, nil, 0o600) // without its last segment, a log would look whole
	}
	if err != nil {
		return false, err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return false, err
	}
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return false, err
	}
	salvager := &wholefile.Salvager{File: in}
	_, err = io.Copy(out, io.NewSectionReader(salvager, 0, info.Size()))
	return salvager.BadSectors == 0, errors.Join(err, out.Close())
}
