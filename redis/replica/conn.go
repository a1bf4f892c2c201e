package replica

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

const (
	// maxLine is the maximum length of a line. Redis's own limit is 64 KiB.
	maxLine = 64 << 10
	// readBuffer is the size of the buffer for reading a stream.
	readBuffer = 256 << 10
	// MaxTail is the maximum size of the result of Tail, which is held in memory.
	// Redis's backlog is 1 MiB by default.
	MaxTail = 1 << 30
	// ackEvery is the interval between acknowledgements. Redis counts whole
	// seconds, so with a min-replicas-max-lag of 1, one acknowledgement per second
	// would be enough.
	ackEvery = 250 * time.Millisecond
	// stepLimit limits each step of a handshake with Redis.
	stepLimit = 5 * time.Second
	// syncLimit limits the time until the stream begins. Redis may have to start a
	// child process for it.
	syncLimit = 60 * time.Second
	// silenceLimit bounds the silence of Redis during a full copy.
	silenceLimit = 60 * time.Second
	// backlogPoll is the interval at which MakeBacklog checks for the backlog.
	backlogPoll = time.Millisecond
	// reserveEvery is the interval at which a Reserve is filled and checks one of
	// its connections.
	reserveEvery = time.Second
	// writeLimit limits the write of an acknowledgement.
	writeLimit = time.Second
)

var (
	// ErrRefused means that Redis replied with an error, which the text contains.
	ErrRefused = errors.New("redis refused")
	// ErrLogin means that Redis refused a wrong, missing or needless password. Such an error is
	// also an ErrRefused.
	ErrLogin = errors.New("redis refused the login")
	// ErrGone means that Redis does not have the requested part of the history.
	ErrGone = errors.New("redis does not have the requested replication ID and offset")
	// ErrProtocol means that Redis sent something that violates the protocol.
	ErrProtocol = errors.New("not the replication protocol")
)

// ErrorReply is the text of an error reply of Redis. It wraps ErrRefused.
type ErrorReply string

func (e ErrorReply) Error() string { return ErrRefused.Error() + ": " + string(e) }
func (e ErrorReply) Unwrap() error { return ErrRefused }

// Is reports whether target is ErrLogin, and e is such a reply.
func (e ErrorReply) Is(target error) bool {
	code, text, _ := strings.Cut(string(e), " ")
	needless := code == "ERR" && strings.Contains(text, "without any password configured")
	return target == ErrLogin && (code == "WRONGPASS" || code == "NOAUTH" || needless)
}

// Target is the address of a Redis with the credentials for it.
type Target struct {
	// Addr is host:port, or the path of a Unix socket if it begins with '/'.
	Addr string
	// User and Password are for AUTH, which is not sent if Password is empty.
	User, Password string
	// Auth returns the credentials for each connection, in place of User and
	// Password. It may be nil.
	Auth Auth
	// TLS is nil for connections without TLS.
	TLS *tls.Config
	// Reserve has open connections for Dial. It may be nil, and is ignored if it is
	// for another address.
	Reserve *Reserve
}

// Auth provides credentials that can change. It is an interface so that Targets can
// be compared.
type Auth interface {
	Credentials() (user, password string)
}

// Credentials returns the current user and password.
func (t Target) Credentials() (user, password string) {
	if t.Auth != nil {
		return t.Auth.Credentials()
	}
	return t.User, t.Password
}

// Dial connects to the target without authenticating.
func (t Target) Dial(ctx context.Context) (net.Conn, error) {
	if r := t.Reserve; r != nil && r.target.Addr == t.Addr {
		if c := r.take(); c != nil {
			return c, nil
		}
	}
	network := "tcp"
	if strings.HasPrefix(t.Addr, "/") {
		network = "unix"
	}
	d := net.Dialer{}
	c, err := d.DialContext(ctx, network, t.Addr)
	if err != nil || t.TLS == nil {
		return c, err
	}
	cfg := t.TLS.Clone()
	if cfg.ServerName == "" && !cfg.InsecureSkipVerify {
		if host, _, err := net.SplitHostPort(t.Addr); err == nil {
			cfg.ServerName = host
		}
	}
	tc := tls.Client(c, cfg)
	if err := tc.HandshakeContext(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return tc, nil
}

// Conn is a connection to a Redis. Only one goroutine may use it, except for Close
// and Ack.
type Conn struct {
	c net.Conn
	r *bufio.Reader
}

func newConn(nc net.Conn) *Conn { return &Conn{c: nc, r: bufio.NewReaderSize(nc, 16<<10)} }

// Open connects and authenticates.
func Open(ctx context.Context, t Target) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	nc, err := t.Dial(ctx)
	if err != nil {
		return nil, err
	}
	c := newConn(nc)
	if user, password := t.Credentials(); password != "" {
		auth := []string{"AUTH", password}
		if user != "" {
			auth = []string{"AUTH", user, password}
		}
		if _, err := c.Do(ctx, auth...); err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.c.Close() }

// RemoteAddr returns the address to which the target's name was resolved.
func (c *Conn) RemoteAddr() net.Addr { return c.c.RemoteAddr() }

// withDeadline limits the following operations to limit and to the lifetime of ctx.
// The caller must call the function that it returns.
func (c *Conn) withDeadline(ctx context.Context, limit time.Duration) func() {
	c.c.SetDeadline(time.Now().Add(limit))
	stop := context.AfterFunc(ctx, func() { c.c.SetDeadline(time.Unix(1, 0)) })
	return func() {
		if stop() {
			c.c.SetDeadline(time.Time{})
		}
	}
}

// Do sends a command and returns the reply. The elements of a list are separated by
// newlines.
func (c *Conn) Do(ctx context.Context, args ...string) (string, error) {
	defer c.withDeadline(ctx, stepLimit)()
	if err := c.Send(args...); err != nil {
		return "", err
	}
	text, err := c.reply()
	if err != nil {
		return "", fmt.Errorf("%s: %w", args[0], err)
	}
	return text, nil
}

// DoAll sends several commands in one write, and returns the errors of their replies.
func (c *Conn) DoAll(ctx context.Context, commands ...[]string) error {
	defer c.withDeadline(ctx, stepLimit)()
	err := c.SendAll(commands...)
	if err != nil {
		return err
	}
	for range commands {
		_, failed := c.reply()
		err = errors.Join(err, failed)
	}
	return err
}

// Send sends a command without waiting for the reply.
func (c *Conn) Send(args ...string) error { return c.SendAll(args) }

// SendAll sends several commands in one write, without waiting for the replies.
func (c *Conn) SendAll(commands ...[]string) error {
	var b strings.Builder
	for _, args := range commands {
		fmt.Fprintf(&b, "*%d\r\n", len(args))
		for _, a := range args {
			fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(a), a)
		}
	}
	_, err := io.WriteString(c.c, b.String())
	return err
}

// Reply reads one reply. It waits forever unless a deadline is set.
func (c *Conn) Reply() (string, error) { return c.reply() }

// SetDeadline sets the deadline for the following operations.
func (c *Conn) SetDeadline(t time.Time) error { return c.c.SetDeadline(t) }

func (c *Conn) reply() (string, error) {
	value, err := c.value()
	return flatten(value), err
}

// flatten returns a value as text, with newlines between the elements of a list.
func flatten(value any) string {
	list, ok := value.([]any)
	if !ok {
		text, _ := value.(string) // a null is empty
		return text
	}
	texts := make([]string, len(list))
	for i, element := range list {
		texts[i] = flatten(element)
	}
	return strings.Join(texts, "\n")
}

// value reads one reply, as a Result.Value.
func (c *Conn) value() (any, error) {
	line, err := c.line()
	if err != nil {
		return nil, err
	}
	switch {
	case line == "":
		return nil, fmt.Errorf("%w: an empty line", ErrProtocol)
	case line[0] == '-':
		return nil, ErrorReply(line[1:])
	case line[0] == '+' || line[0] == ':':
		return line[1:], nil
	case line == "$-1" || line == "*-1":
		return nil, nil
	}
	n, err := strconv.Atoi(line[1:])
	switch {
	case err != nil || n < 0:
	case line[0] == '$' && n <= 16<<20:
		buf := make([]byte, n+2)
		if _, err := io.ReadFull(c.r, buf); err != nil {
			return nil, err
		}
		return string(buf[:n]), nil
	case line[0] == '*' && n <= maxLine:
		return c.list(n)
	}
	return nil, fmt.Errorf("%w: %.40q", ErrProtocol, line)
}

// list reads the n elements of a list. If one is an error reply, list returns that. It still reads
// the others, which would be mistaken for the next replies.
func (c *Conn) list(n int) (any, error) {
	var list []any
	var refused error
	for range n {
		element, err := c.value()
		if err != nil && !errors.Is(err, ErrRefused) {
			return nil, err
		}
		refused = cmp.Or(refused, err)
		list = append(list, element)
	}
	if refused != nil {
		return nil, refused
	}
	return list, nil
}

// line reads a line and removes its line ending.
func (c *Conn) line() (string, error) {
	var b strings.Builder
	for {
		part, err := c.r.ReadSlice('\n')
		b.Write(part)
		if err == nil {
			return strings.TrimRight(b.String(), "\r\n"), nil
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return "", err
		}
		if b.Len() > maxLine {
			return "", fmt.Errorf("%w: a line of more than %d bytes", ErrProtocol, maxLine)
		}
	}
}

// Attach starts to receive the replication stream after offset of the history
// replid. If Redis can't continue from there, it first sends a full copy without
// keys, which Attach discards. The stream then begins at the current offset of
// Redis, and full is true.
func (c *Conn) Attach(ctx context.Context, replid string, offset int64) (full bool, err error) {
	if err := c.introduce(ctx); err != nil {
		return false, err
	}
	return c.attach(ctx, replid, offset)
}

// attachAtEnd is like Attach for the current position of Redis. A busy master soon drops a
// position from its backlog, so it is read as late as possible.
func (c *Conn) attachAtEnd(ctx context.Context) error {
	if err := c.introduce(ctx); err != nil {
		return err
	}
	info, err := c.Do(ctx, "INFO", "replication")
	if err != nil {
		return err
	}
	offset, err := strconv.ParseInt(field(info, "master_repl_offset"), 10, 64)
	if err != nil {
		return fmt.Errorf("INFO: %w: %w", ErrProtocol, err)
	}
	_, err = c.attach(ctx, field(info, "master_replid"), offset)
	return err
}

// field returns a field of a reply to INFO, or "".
func field(info, name string) string {
	_, rest, _ := strings.Cut(info, "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// introduce sends the capabilities of this replica in one round trip. PSYNC can't
// be part of it, because Redis rejects PSYNC while replies are pending.
func (c *Conn) introduce(ctx context.Context) error {
	defer c.withDeadline(ctx, stepLimit)()
	words := [][]string{
		{"REPLCONF", "listening-port", "0"},
		{"REPLCONF", "capa", "eof", "capa", "psync2"},
		// Exclude all keys and functions from a copy.
		{"REPLCONF", "rdb-filter-only", ""},
	}
	for _, w := range words {
		if err := c.Send(w...); err != nil {
			return err
		}
	}
	for range words {
		if _, err := c.reply(); err != nil && !errors.Is(err, ErrRefused) {
			return fmt.Errorf("REPLCONF: %w", err)
		}
	}
	return nil
}

func (c *Conn) attach(ctx context.Context, replid string, offset int64) (full bool, err error) {
	defer c.withDeadline(ctx, syncLimit)()
	line, err := c.psync(replid, offset)
	if err != nil {
		return false, err
	}
	switch {
	case strings.HasPrefix(line, "CONTINUE"):
		return false, nil
	case strings.HasPrefix(line, "FULLRESYNC "):
		return true, c.skipCopy()
	}
	return false, fmt.Errorf("PSYNC: %w: %.80q", ErrProtocol, line)
}

func (c *Conn) psync(replid string, offset int64) (string, error) {
	if replid == "" {
		replid = "?"
		offset = -2
	}
	if err := c.Send("PSYNC", replid, strconv.FormatInt(offset+1, 10)); err != nil {
		return "", err
	}
	line, err := c.nonEmptyLine()
	if err != nil {
		return "", fmt.Errorf("PSYNC: %w", err)
	}
	if line[0] == '-' {
		return "", fmt.Errorf("PSYNC: %w", ErrorReply(line[1:]))
	}
	return line[1:], nil
}

// nonEmptyLine reads the next line that is not empty. Redis sends empty lines as a
// sign of life.
func (c *Conn) nonEmptyLine() (string, error) {
	for {
		line, err := c.line()
		if err != nil || line != "" {
			return line, err
		}
	}
}

// skipCopy reads and discards an RDB file.
func (c *Conn) skipCopy() error {
	line, err := c.nonEmptyLine()
	if err != nil {
		return err
	}
	if mark, ok := strings.CutPrefix(line, "$EOF:"); ok && len(mark) == 40 {
		return c.skipTo(mark)
	}
	n, err := strconv.ParseInt(strings.TrimPrefix(line, "$"), 10, 64)
	if err != nil || line[0] != '$' || n < 0 {
		return fmt.Errorf("a copy: %w: %.80q", ErrProtocol, line)
	}
	_, err = io.CopyN(io.Discard, c.r, n)
	return err
}

// skipTo reads up to and including the mark.
func (c *Conn) skipTo(mark string) error {
	last := make([]byte, 0, 2*len(mark))
	for {
		b, err := c.r.ReadByte()
		if err != nil {
			return err
		}
		if len(last) == cap(last) {
			last = append(last[:0], last[len(last)-len(mark)+1:]...)
		}
		last = append(last, b)
		if strings.HasSuffix(string(last), mark) {
			return nil
		}
	}
}

// ackZero is the command REPLCONF ACK 0.
const ackZero = "*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$1\r\n0\r\n"

// Ack acknowledges offset 0, which shows Redis that the replica is alive. It may be
// called concurrently with Drain.
func (c *Conn) Ack() error {
	c.c.SetWriteDeadline(time.Now().Add(writeLimit))
	_, err := io.WriteString(c.c, ackZero)
	return err
}

// Drain reads and discards the stream until the connection closes. It returns the
// reason.
func (c *Conn) Drain() error { return c.drain(func([]byte) {}) }

// drain is like Drain, and calls fn with each part of the stream.
func (c *Conn) drain(fn func(part []byte)) error {
	buf := make([]byte, readBuffer)
	for {
		n, err := c.r.Read(buf)
		if err != nil {
			return err
		}
		fn(buf[:n])
	}
}
