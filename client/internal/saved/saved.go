// Package saved keeps a local copy of a program's data from the store, so that the
// program can start while the store is down.
//
// The first line of the file is the XXH64 hash of the rest in hex. Each write
// replaces the whole file with a rename after an fsync. After a crash, the file
// therefore has either the old or the new contents, and at most one temporary file
// with the process id in its name remains.
package saved

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// ErrDamaged means that the file is too long or its hash is wrong.
var ErrDamaged = errors.New("the local copy is damaged")

// Read returns the data of the last Write. limit is the maximum size of the file in
// bytes.
func Read(path string, limit int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	sum, body, _ := bytes.Cut(data, []byte("\n"))
	if len(data) > limit || string(sum) != strconv.FormatUint(xxhash.Sum64(body), 16) {
		return nil, fmt.Errorf("%w: %s", ErrDamaged, path)
	}
	return body, nil
}

// Write replaces the file at path. Only its owner can read it.
func Write(path string, body []byte) error {
	data := append(strconv.AppendUint(nil, xxhash.Sum64(body), 16), '\n')
	data = append(data, body...)
	return wholefile.Write(path, fmt.Sprintf("%s.%d.tmp", path, os.Getpid()), data)
}
