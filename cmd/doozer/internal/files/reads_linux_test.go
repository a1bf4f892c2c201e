package files

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// On a terminal, get adds a final newline if the value has none. Otherwise it adds
// nothing. Listings show control codes as text.
func TestOnTerminal(t *testing.T) {
	ours, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		need.Skip(t, err.Error())
	}
	defer ours.Close()
	number, err := unix.IoctlGetInt(int(ours.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(ours.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	tty, err := os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer tty.Close()
	n := program.StartNode(t)
	for value, want := range map[string]string{"world": "world\r\n", "line\n": "line\r\n", "": ""} {
		if status := program.Run(t.Context(), []string{"-a", n.Addr, "set", "/a", value}, nil, nil, io.Discard, io.Discard); status != cli.StatusDone {
			t.Fatalf("set: status %d", status)
		}
		var stderr bytes.Buffer
		if status := program.Run(t.Context(), []string{"-a", n.Addr, "get", "/a"}, nil, strings.NewReader(""), tty, &stderr); status != cli.StatusDone {
			t.Fatalf("status %d, stderr %q", status, &stderr)
		}
		io.WriteString(tty, "$") // stands for the next prompt
		got := make([]byte, len(want)+1)
		if _, err := io.ReadFull(ours, got); err != nil || string(got) != want+"$" {
			t.Errorf("%q is shown as %q, %v", value, got, err)
		}
	}
	before := strconv.FormatInt(n.Write(t, "/a", "\x1b[31mred")-1, 10)
	for line, want := range map[string]string{
		"get /a":                     "\x1b[31mred",
		"find --values /a":           `\x1b[31mred`,
		"diff -u /a --rev " + before: `\x1b[31mred`,
	} {
		program.Run(t.Context(), strings.Fields("-a "+n.Addr+" "+line), nil, nil, tty, tty)
		io.WriteString(tty, "$")
		if got, err := bufio.NewReader(ours).ReadString('$'); !strings.Contains(got, want) {
			t.Errorf("%s shows %q, %v; want %q in it", line, got, err, want)
		}
	}
}
