package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/internal/usertext"
)

// ReadAll reads all of r. It returns an error if r has more than MaxInput bytes.
func ReadAll(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, MaxInput+1))
	if err != nil {
		return nil, fmt.Errorf("read input: %w", err)
	}
	if len(b) > MaxInput {
		return nil, errors.New("the input is larger than " + Size(MaxInput) + ", the limit of the store")
	}
	return b, nil
}

// ReadFile is like ReadAll for the named file.
func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(f)
}

// ReadText is like ReadAll for text, which it converts to UTF-8.
func ReadText(r io.Reader) ([]byte, error) {
	b, err := ReadAll(r)
	if err != nil {
		return nil, err
	}
	return usertext.Decode(b)
}

// IsTerminal reports whether stream is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	conn, err := f.SyscallConn()
	if err != nil {
		return false
	}
	var sizeErr error
	err = conn.Control(func(fd uintptr) { _, sizeErr = unix.IoctlGetWinsize(int(fd), unix.TIOCGWINSZ) })
	return err == nil && sizeErr == nil
}
