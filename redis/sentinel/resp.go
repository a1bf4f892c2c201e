package sentinel

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// errProtocol means that the input is not valid RESP or exceeds a limit. The rest
// of the input can't be interpreted.
var errProtocol = errors.New("protocol error")

// readCommand reads the next command, which is an array of bulk strings or an
// inline command. An empty command has no words. Any error other than errProtocol
// comes from the connection.
func readCommand(r *bufio.Reader) ([]string, error) {
	line, err := readLine(r)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(line, "*") {
		args := strings.Fields(line)
		if len(args) > maxArgs {
			return nil, fmt.Errorf("%w: too many words", errProtocol)
		}
		return args, nil
	}
	n, err := strconv.Atoi(line[1:])
	if err != nil || n > maxArgs {
		return nil, fmt.Errorf("%w: invalid multibulk length", errProtocol)
	}
	var args []string
	total := 0
	for range n { // like Redis, accept a negative number as zero
		arg, err := readBulk(r, maxCommand-total)
		if err != nil {
			return nil, err
		}
		total += len(arg)
		args = append(args, arg)
	}
	return args, nil
}

// readBulk reads a bulk string of at most left bytes.
func readBulk(r *bufio.Reader, left int) (string, error) {
	line, err := readLine(r)
	if err != nil {
		return "", err
	}
	if !strings.HasPrefix(line, "$") {
		return "", fmt.Errorf("%w: expected '$', got '%.1s'", errProtocol, printable(line))
	}
	n, err := strconv.Atoi(line[1:])
	if err != nil || n < 0 || n > min(maxArg, left) {
		return "", fmt.Errorf("%w: invalid bulk length", errProtocol)
	}
	// The length is within the limits, and the memory is held only while reading.
	buf := make([]byte, n+2)
	if _, err := io.ReadFull(r, buf); err != nil {
		return "", err
	}
	if buf[n] != '\r' || buf[n+1] != '\n' {
		return "", fmt.Errorf("%w: a bulk string is longer than its length", errProtocol)
	}
	return string(buf[:n]), nil
}

// readLine reads a line. Like Redis, it accepts LF without CR. The reader's buffer
// has maxLine bytes.
func readLine(r *bufio.Reader) (string, error) {
	line, err := r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return "", fmt.Errorf("%w: the line is too long", errProtocol)
	}
	if err != nil {
		return "", err
	}
	return strings.TrimSuffix(string(line[:len(line)-1]), "\r"), nil
}

// replyBuffer encodes replies in the protocol version of the connection.
type replyBuffer struct {
	buf   []byte
	resp3 bool
}

func (rb *replyBuffer) line(kind byte, text string) {
	rb.buf = append(rb.buf, kind)
	rb.buf = append(rb.buf, printable(text)...)
	rb.buf = append(rb.buf, "\r\n"...)
}

// status and fail append one-line replies. Control characters are replaced.
func (rb *replyBuffer) status(text string)              { rb.line('+', text) }
func (rb *replyBuffer) fail(format string, args ...any) { rb.line('-', fmt.Sprintf(format, args...)) }

func (rb *replyBuffer) head(kind byte, n int64) {
	rb.buf = append(rb.buf, kind)
	rb.buf = strconv.AppendInt(rb.buf, n, 10)
	rb.buf = append(rb.buf, "\r\n"...)
}

func (rb *replyBuffer) int(n int64) { rb.head(':', n) }
func (rb *replyBuffer) array(n int) { rb.head('*', int64(n)) }

func (rb *replyBuffer) bulk(s string) {
	rb.head('$', int64(len(s)))
	rb.buf = append(rb.buf, s...)
	rb.buf = append(rb.buf, "\r\n"...)
}

// pairs begins a map of n entries, which is an array in RESP2.
func (rb *replyBuffer) pairs(n int) {
	if rb.resp3 {
		rb.head('%', int64(n))
		return
	}
	rb.array(2 * n)
}

// push begins a message that is not a reply.
func (rb *replyBuffer) push(n int) {
	if rb.resp3 {
		rb.head('>', int64(n))
		return
	}
	rb.array(n)
}

// null and nullArray are the same in RESP3.
func (rb *replyBuffer) null()      { rb.none("$-1\r\n") }
func (rb *replyBuffer) nullArray() { rb.none("*-1\r\n") }

func (rb *replyBuffer) none(resp2 string) {
	if rb.resp3 {
		resp2 = "_\r\n"
	}
	rb.buf = append(rb.buf, resp2...)
}

// printable replaces control characters, which a line can't contain.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return '.'
		}
		return r
	}, s)
}
