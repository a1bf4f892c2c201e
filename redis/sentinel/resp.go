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

// reply encodes replies in the protocol version of the connection.
type reply struct {
	buf   []byte
	resp3 bool
}

func (p *reply) line(kind byte, text string) {
	p.buf = append(p.buf, kind)
	p.buf = append(p.buf, printable(text)...)
	p.buf = append(p.buf, "\r\n"...)
}

// status and fail append one-line replies. Control characters are replaced.
func (p *reply) status(text string)              { p.line('+', text) }
func (p *reply) fail(format string, args ...any) { p.line('-', fmt.Sprintf(format, args...)) }

func (p *reply) head(kind byte, n int64) {
	p.buf = append(p.buf, kind)
	p.buf = strconv.AppendInt(p.buf, n, 10)
	p.buf = append(p.buf, "\r\n"...)
}

func (p *reply) int(n int64) { p.head(':', n) }
func (p *reply) array(n int) { p.head('*', int64(n)) }

func (p *reply) bulk(s string) {
	p.head('$', int64(len(s)))
	p.buf = append(p.buf, s...)
	p.buf = append(p.buf, "\r\n"...)
}

// pairs begins a map of n entries, which is an array in RESP2.
func (p *reply) pairs(n int) {
	if p.resp3 {
		p.head('%', int64(n))
		return
	}
	p.array(2 * n)
}

// push begins a message that is not a reply.
func (p *reply) push(n int) {
	if p.resp3 {
		p.head('>', int64(n))
		return
	}
	p.array(n)
}

// null and nullArray are the same in RESP3.
func (p *reply) null()      { p.none("$-1\r\n") }
func (p *reply) nullArray() { p.none("*-1\r\n") }

func (p *reply) none(resp2 string) {
	if p.resp3 {
		resp2 = "_\r\n"
	}
	p.buf = append(p.buf, resp2...)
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
