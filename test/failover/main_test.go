package failover

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// dialTo is an environment variable. If it is set, the test binary connects its
// input and output to that address once it receives input.
const dialTo = "DOOZER_TEST_RIG_DIAL"

func TestMain(m *testing.M) {
	logging.Disable() // go-redis logs each lost connection
	var err error
	switch addr := os.Getenv(dialTo); {
	case addr != "":
		err = connect(addr)
	case len(os.Args) > 1 && os.Args[1] == mortalAgent:
		err = runMortal(context.Background(), os.Args[2:])
	default:
		// The facts mostly wait. Tests with agents depend on timeouts, so they run alone.
		flag.Set("test.parallel", "4")
		code := m.Run()
		programs.Remove()
		os.Exit(code)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func connect(addr string) error {
	in := bufio.NewReader(os.Stdin)
	if _, err := in.Peek(1); err != nil {
		return err
	}
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	go io.Copy(nc, in)
	_, err = io.Copy(os.Stdout, nc)
	return err
}

// servers starts Redis servers with the given names and the same additional
// configuration. Their masters send no pings, which would change the offset.
func servers(t *testing.T, names []string, conf ...string) []*server {
	t.Helper()
	conf = append([]string{"repl-ping-replica-period 3600", "repl-timeout 7200"}, conf...)
	var all []*server
	for _, name := range names {
		all = append(all, startServer(t, name, conf...))
	}
	return all
}
