package replica

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/redis/stream"
)

// Copy writes all data in Redis to w as an RDB file and returns its size. Redis
// must be a master. It may be silent for up to silenceLimit at a time. If the transfer
// ends early, Copy returns an error.
func Copy(ctx context.Context, t Target, w io.Writer) (size int64, err error) {
	c, err := Open(ctx, t)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if _, err := c.Do(ctx, "REPLCONF", "capa", "eof", "capa", "psync2"); err != nil {
		return 0, err
	}
	// Valkey sends a replica without a version an old format, which can't hold all data.
	// Redis refuses the option.
	if _, err := c.Do(ctx, "REPLCONF", "version", "255.255.255"); err != nil && !errors.Is(err, ErrRefused) {
		return 0, err
	}
	defer context.AfterFunc(ctx, func() { c.Close() })()
	return c.copyAll(w)
}

// copyAll requests a full copy, and writes it to w. Redis may first save its data for many
// minutes. It sends an empty line every second meanwhile, so only silence is a timeout.
func (c *Conn) copyAll(w io.Writer) (size int64, err error) {
	c.r = bufio.NewReader(idleTimeoutReader{c.c, c.r})
	line, err := c.psync("", 0)
	if err == nil && !strings.HasPrefix(line, "FULLRESYNC ") {
		err = fmt.Errorf("PSYNC: %w: %.80q", ErrProtocol, line)
	}
	if err == nil {
		line, err = c.nonEmptyLine()
	}
	if err != nil {
		return 0, err
	}
	if mark, ok := strings.CutPrefix(line, "$EOF:"); ok && len(mark) == 40 {
		return c.copyToMark(w, []byte(mark))
	}
	n, err := strconv.ParseInt(strings.TrimPrefix(line, "$"), 10, 64)
	if err != nil || line[0] != '$' || n < 0 {
		return 0, fmt.Errorf("a copy: %w: %.80q", ErrProtocol, line)
	}
	return io.CopyN(w, c.r, n)
}

// idleTimeoutReader reads from a connection that may be silent for up to silenceLimit.
type idleTimeoutReader struct {
	c net.Conn
	r io.Reader // the buffered input of c
}

func (ir idleTimeoutReader) Read(b []byte) (int, error) {
	ir.c.SetDeadline(time.Now().Add(silenceLimit))
	return ir.r.Read(b)
}

// copyToMark copies everything before the mark. Redis sends nothing after the mark
// until the replica acknowledges.
func (c *Conn) copyToMark(w io.Writer, mark []byte) (size int64, err error) {
	buf := make([]byte, len(mark)+readBuffer)
	kept := 0 // bytes at the start of buf that may belong to the mark
	for {
		n, err := c.r.Read(buf[kept:])
		if err != nil {
			return size, err
		}
		kept += n
		end := bytes.HasSuffix(buf[:kept], mark)
		out := max(0, kept-len(mark))
		if _, err := w.Write(buf[:out]); err != nil {
			return size, err
		}
		size += int64(out)
		if end {
			return size, nil
		}
		kept = copy(buf, buf[out:kept])
	}
}

// Tail returns the bytes of the history replid after offset from, up to offset to,
// as Redis would send them to a replica. Redis must be a master. If it does not
// have that part of the history, Tail returns ErrGone.
func Tail(ctx context.Context, t Target, replid string, from, to int64) ([]byte, error) {
	if to < from || to-from > MaxTail {
		return nil, fmt.Errorf("%w: %d bytes", ErrGone, to-from)
	}
	c, err := Open(ctx, t)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	// If Redis does not have the history, the filter keeps it from sending a copy
	// of all data before the connection closes.
	for _, cmd := range [][]string{
		{"REPLCONF", "capa", "eof", "capa", "psync2"},
		{"REPLCONF", "rdb-filter-only", ""},
	} {
		if _, err := c.Do(ctx, cmd...); err != nil && !errors.Is(err, ErrRefused) {
			return nil, err
		}
	}
	defer c.withDeadline(ctx, syncLimit)()
	line, err := c.psync(replid, from)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(line, "CONTINUE") {
		return nil, fmt.Errorf("%w after %s:%d", ErrGone, replid, from)
	}
	buf := make([]byte, to-from)
	_, err = io.ReadFull(c.r, buf)
	return buf, err
}

// Commands is the result of parsing a part of a replication stream.
type Commands struct {
	// Raw is the stream without commands that only concern replication.
	Raw []byte
	// Count is the number of commands that change data.
	Count int64
	// Selects reports whether a SELECT precedes the first command that changes
	// data.
	Selects bool
	// Rest is the number of bytes at the end that are an incomplete command.
	Rest int
}

// Parse parses a stream that begins with a command.
func Parse(stream []byte) (Commands, error) {
	var c Commands
	rest := stream
	for len(rest) > 0 {
		name, n, err := command(rest)
		if err != nil {
			return c, err
		}
		if n == 0 {
			break
		}
		raw := rest[:n]
		rest = rest[n:]
		switch name {
		case "PING", "REPLCONF":
			continue
		case "SELECT":
			c.Selects = c.Selects || c.Count == 0
		case "MULTI", "EXEC":
		default:
			c.Count++
		}
		c.Raw = append(c.Raw, raw...)
	}
	c.Rest = len(rest)
	return c, nil
}

// command returns the name and size of the first command. The size is 0 if the
// command is incomplete.
func command(b []byte) (name string, size int, err error) {
	c, err := stream.First(b)
	if err != nil {
		return "", 0, fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	return c.Name, len(c.Raw), nil
}

// LastSelect returns the database in the last SELECT of a part of a stream, which
// need not begin with a command. ok is false if there is no SELECT.
func LastSelect(stream []byte) (db int, ok bool) {
	const word = "*2\r\n$6\r\nSELECT\r\n$"
	for {
		i := bytes.LastIndex(stream, []byte(word))
		if i < 0 {
			return 0, false
		}
		part := bytes.SplitN(stream[i+len(word):], []byte("\r\n"), 3)
		if len(part) >= 2 {
			if db, err := strconv.Atoi(string(part[1])); err == nil && strconv.Itoa(len(part[1])) == string(part[0]) {
				return db, true
			}
		}
		stream = stream[:i]
	}
}
