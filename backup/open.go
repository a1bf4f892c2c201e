package backup

import (
	"bufio"
	"compress/flate"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
)

// readBuffer is the buffer size of an Input. It is small, so that the reads of package
// records bypass it, and a look at the header reads little else.
const readBuffer = 32 << 10

// Input reads a backup, decompressed and decrypted.
type Input struct {
	*bufio.Reader
	file *os.File
	cmd  *exec.Cmd // nil without a filter
}

// Open opens a backup. The file "-" is standard input. filter is the shell command
// that reverses the filter of Save, or "". Reads fail when ctx is done.
func Open(ctx context.Context, file, filter string) (*Input, error) {
	f := os.Stdin
	if file != "-" {
		var err error
		if f, err = os.Open(file); err != nil {
			return nil, err
		}
	}
	in := &Input{file: f}
	var r io.Reader = f
	if filter != "" {
		var err error
		if r, err = in.filter(ctx, filter); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	in.Reader = bufio.NewReaderSize(&stickyReader{Reader: r, ctx: ctx}, readBuffer)
	if begin, _ := in.Peek(2); string(begin) == "\x1f\x8b" { // the first read returns the error
		z, err := gzip.NewReader(in.Reader)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w: %v", file, ErrDamaged, err), in.Close())
		}
		z.Multistream(false)
		in.Reader = bufio.NewReaderSize(&stickyReader{Reader: &gunzipReader{z, in.Reader}, ctx: ctx}, readBuffer)
	}
	return in, nil
}

// stickyReader returns its first error again on each later read. Otherwise, bufio
// could read again after an error and get io.EOF, so that incomplete data would
// look complete. It also fails when ctx is done.
type stickyReader struct {
	io.Reader
	ctx context.Context
	err error
}

func (s *stickyReader) Read(p []byte) (n int, err error) {
	if s.err == nil {
		s.err = s.ctx.Err()
	}
	if s.err == nil {
		n, s.err = s.Reader.Read(p)
	}
	return n, s.err
}

// gunzipReader returns an error if data follows the compressed stream.
type gunzipReader struct {
	z    *gzip.Reader
	rest *bufio.Reader
}

func (g *gunzipReader) Read(p []byte) (int, error) {
	n, err := g.z.Read(p)
	if err == io.EOF {
		if _, more := g.rest.ReadByte(); more == nil {
			err = fmt.Errorf("%w: it has extra data at the end", ErrDamaged)
		} else {
			err = more
		}
	} else if errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: it is cut short", ErrDamaged)
	} else if _, corrupt := errors.AsType[flate.CorruptInputError](err); corrupt || errors.Is(err, gzip.ErrChecksum) || errors.Is(err, gzip.ErrHeader) {
		err = fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	return n, err
}

func (in *Input) filter(ctx context.Context, name string) (io.Reader, error) {
	in.cmd = exec.CommandContext(ctx, "sh", "-c", name)
	in.cmd.Stdin, in.cmd.Stderr = in.file, os.Stderr
	out, err := in.cmd.StdoutPipe()
	if err == nil {
		err = in.cmd.Start()
	}
	if err != nil {
		in.cmd = nil
		return nil, fmt.Errorf("--filter %q: %w", name, err)
	}
	return &filterReader{in: in, out: out, name: name}, nil
}

// filterReader reads the output of a command. At the end of the output, it waits
// for the command and returns its error, if any.
type filterReader struct {
	in   *Input
	out  io.Reader
	name string
}

func (f *filterReader) Read(p []byte) (int, error) {
	n, err := f.out.Read(p)
	if err == io.EOF && f.in.cmd != nil {
		cmd := f.in.cmd
		f.in.cmd = nil
		if failed := cmd.Wait(); failed != nil {
			err = fmt.Errorf("--filter %q: %w", f.name, failed)
		}
	}
	return n, err
}

// Close kills the filter if it is still running, and closes the file.
func (in *Input) Close() error {
	if in.cmd != nil {
		_ = in.cmd.Process.Kill()
		_ = in.cmd.Wait() // the error is that it was killed
		in.cmd = nil
	}
	return in.file.Close()
}
