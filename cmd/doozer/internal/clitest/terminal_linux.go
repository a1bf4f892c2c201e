package clitest

import (
	"bufio"
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// OnTerminal runs a command line on a terminal with a number of columns, and returns what the
// terminal shows. That must be less than 4 KiB, because it is read only at the end.
func (n *Node) OnTerminal(t *testing.T, columns uint16, line string, env ...string) string {
	t.Helper()
	return n.onTerminal(t, columns, line, "", env)
}

// Answer is like OnTerminal for a verb that asks. Its stdin is the terminal, where the user has
// typed the answer.
func (n *Node) Answer(t *testing.T, line, answer string) string {
	t.Helper()
	return n.onTerminal(t, 80, line, answer+"\n", nil)
}

// OpenTerminal returns both ends of a new terminal: that of the user, and that of a program.
func OpenTerminal(t *testing.T) (ours, tty *os.File) {
	t.Helper()
	ours, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		need.Skip(t, err.Error())
	}
	t.Cleanup(func() { ours.Close() })
	fd := int(ours.Fd())
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err := errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)); err != nil {
		t.Fatal(err)
	}
	tty, err = os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tty.Close() })
	return ours, tty
}

func (n *Node) onTerminal(t *testing.T, columns uint16, line, typed string, env []string) string {
	t.Helper()
	ours, tty := OpenTerminal(t)
	if err := unix.IoctlSetWinsize(int(ours.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: columns}); err != nil {
		t.Fatal(err)
	}

	var stdin io.Reader = strings.NewReader("")
	if typed != "" {
		if _, err := ours.WriteString(typed); err != nil {
			t.Fatal(err)
		}
		stdin = tty
	}
	n.Run(t.Context(), append([]string{"-a", n.Addr}, Words(t, line)...), env, stdin, tty, tty)
	const end = 0
	if _, err := tty.Write([]byte{end}); err != nil {
		t.Fatal(err)
	}
	shown, err := bufio.NewReader(ours).ReadString(end)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(shown[:len(shown)-1], "\r\n", "\n")
}
