package replica

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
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
	defer context.AfterFunc(ctx, func() { c.Close() })()
	c.c.SetDeadline(time.Now().Add(silenceLimit))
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
	return io.CopyN(w, patient{c}, n)
}

// patient reads from a connection that may be silent for up to silenceLimit.
type patient struct{ c *Conn }

func (p patient) Read(b []byte) (int, error) {
	p.c.c.SetDeadline(time.Now().Add(silenceLimit))
	return p.c.r.Read(b)
}

// copyToMark copies everything before the mark. Redis sends nothing after the mark
// until the replica acknowledges.
func (c *Conn) copyToMark(w io.Writer, mark []byte) (size int64, err error) {
	buf := make([]byte, len(mark)+readBuffer)
	kept := 0 // bytes at the start of buf that may belong to the mark
	for {
		n, err := patient{c}.Read(buf[kept:])
		if err != nil {
			return size, err
		}
		kept += n
		end := bytes.HasSuffix(buf[:kept], mark)
		out := max(0, kept-len(mark))
		if _, err := w.Write(buf[:out]); err != nil {
			return size, err
		}
		if size += int64(out); end {
			return size, nil
		}
		kept = copy(buf, buf[out:kept])
	}
}
