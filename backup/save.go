package backup

import (
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// PartSuffix is the suffix of an incomplete file.
const PartSuffix = ".part"

// Options configures Save and Write.
type Options struct {
	// Filter is a shell command through which the backup is written, for example to
	// encrypt it. "" means none.
	Filter string
	// OnHeader, if not nil, is called when the header is known. OnBytes, if not
	// nil, is called with the number of bytes received since the last call.
	OnHeader func(Header)
	OnBytes  func(n int)
	// Stderr receives the error output of the filter.
	Stderr io.Writer
}

// Save writes the backup that from produces to file, and compresses it if the name
// ends in .gz. It replaces file only after the backup has been received, checked
// and synced. If the process is killed, file + PartSuffix remains, and the next
// Save reuses it.
func Save(ctx context.Context, file string, o Options, from func(io.Writer) error) (Header, error) {
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
		return Header{}, fmt.Errorf("%s is not a file: name the file to write", file)
	}
	part, err := openPart(file + PartSuffix)
	if err != nil {
		return Header{}, err
	}
	defer part.Close()
	var h Header
	err = wholefile.Replace(file, part, wholefile.Options{KeepOpen: true}, func(io.Writer) (err error) {
		h, err = write(ctx, outputFile{part, &wholefile.PacedWriter{File: part}}, strings.HasSuffix(file, ".gz"), o, from)
		return err
	})
	return h, err
}

// Write writes the backup that from produces to out. If it fails, out contains an
// incomplete backup.
func Write(ctx context.Context, out *os.File, o Options, from func(io.Writer) error) (Header, error) {
	return write(ctx, outputFile{out, out}, false, o, from)
}

// openPart opens and locks the file, so that no other process writes to it.
func openPart(name string) (*os.File, error) {
	for {
		f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return nil, err
		}
		if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
			_ = f.Close()
			return nil, fmt.Errorf("%s is being written by another process: wait for it, or name another file", name)
		}
		// The process that held the lock may have just renamed the file.
		mine, err := f.Stat()
		now, gone := os.Stat(name)
		if err == nil && gone == nil && os.SameFile(mine, now) {
			return f, f.Truncate(0)
		}
		_ = f.Close()
	}
}

func write(ctx context.Context, out outputFile, compress bool, o Options, from func(io.Writer) error) (Header, error) {
	var to io.Writer = out
	closeFilter := func() error { return nil }
	if o.Filter != "" {
		f, err := filterTo(ctx, o, out.File)
		if err != nil {
			return Header{}, err
		}
		to, closeFilter = f, f.Close
	}
	buffer := bufio.NewWriterSize(to, 1<<20)
	to = buffer
	var z *gzip.Writer
	if compress {
		z, _ = gzip.NewWriterLevel(buffer, gzip.BestSpeed) // a valid level
		to = z
	}
	check := &Checker{OnHeader: o.OnHeader, state: newRecordChecker()}
	defer check.state.Close()
	err := from(&countingWriter{io.MultiWriter(check, to), o.OnBytes})
	var h Header
	if err == nil {
		h, err = check.Finish()
	}
	if err == nil && z != nil {
		err = z.Close()
	}
	if err == nil {
		err = buffer.Flush()
	}
	// The error of the filter is closer to the cause than a broken pipe.
	if filterErr := closeFilter(); filterErr != nil && ctx.Err() == nil {
		err = filterErr
	}
	if info, _ := out.Stat(); err == nil && o.Filter != "" && info != nil && info.Mode().IsRegular() && info.Size() == 0 {
		err = fmt.Errorf("--filter %q wrote nothing: it must write the backup to standard output", o.Filter)
	}
	return h, err
}

// outputFile is the file to write.
type outputFile struct {
	*os.File
	w io.Writer // writes to File
}

// Write adds a remedy to the error for a full disk. It also replaces EPIPE, which
// commands treat as success, because half a backup is useless.
func (f outputFile) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	switch {
	case wholefile.NoRoom(err):
		err = fmt.Errorf("%w: free some space there, or write to another disk", err)
	case errors.Is(err, syscall.EPIPE):
		err = errors.New("the reader of standard output exited before the backup was complete")
	}
	return n, err
}

type countingWriter struct {
	io.Writer
	on func(int)
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	if c.on != nil {
		c.on(n)
	}
	return n, err
}

// filter is a running command that reads the backup.
type filter struct {
	io.WriteCloser
	cmd  *exec.Cmd
	name string
}

func filterTo(ctx context.Context, o Options, out *os.File) (*filter, error) {
	cmd := exec.CommandContext(ctx, "sh", "-c", o.Filter)
	cmd.Stdout, cmd.Stderr = out, o.Stderr
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("--filter %q: %w", o.Filter, err)
	}
	return &filter{in, cmd, o.Filter}, nil
}

// Write returns an error if the command exits early, even with status 0.
func (f *filter) Write(p []byte) (int, error) {
	n, err := f.WriteCloser.Write(p)
	if errors.Is(err, syscall.EPIPE) {
		err = fmt.Errorf("--filter %q exited before it had read the whole backup", f.name)
	}
	return n, err
}

// Close closes the input of the command and waits until it exits.
func (f *filter) Close() error {
	_ = f.WriteCloser.Close() // the exit status says more
	if err := f.cmd.Wait(); err != nil {
		return fmt.Errorf("--filter %q: %w", f.name, err)
	}
	return nil
}
