package lockcheck

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// The helper of a leader that has failed ends before the next leader starts.
func TestHelperOfFailedLeader(t *testing.T) {
	need.NoRace(t, "all of the code runs in other processes")
	need.Program(t, "dash")
	need.Signals()
	c := testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), Nodes: 1})
	for _, row := range []struct {
		name, failure string
		nohup         bool
	}{
		{"exception", "exit 1", false},
		{"exception under nohup", "exit 1", true},
		{"SIGKILL under nohup", "kill -9 $$", true},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := startMethod{name: row.name, command: "dash start"}
			s.file = "./server serve old &\nuntil [ -e fail ]; do sleep 0.01; done\n" + row.failure
			tr := newTrial(t, c, s, endMethod{name: "elect", verb: "elect --ttl 10m NAME", lock: "NAME", nohup: row.nohup, end: func(tr *trial) {
				tr.must(os.WriteFile(tr.path("fail"), nil, 0o666))
			}})
			tr.run()
			tr.await("doozer names the helper", func() bool {
				return strings.Contains(tr.read("output"), "(server), because dash exited with status ")
			})
		})
	}
}

// make waits for its child at SIGHUP. So the child must get that signal too, if it comes from
// a closed terminal.
func TestClosedTerminal(t *testing.T) {
	need.NoRace(t, "all of the code runs in other processes")
	need.Program(t, "make")
	need.Signals()
	c := testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), Nodes: 1})
	newTrial(t, c, underMake, closedTerminal).run()
}

// slowApp answers a request when the file "answer" exists.
const slowApp = `import os, time

def app(environ, start_response):
    open("asked", "w").write("yes")
    while not os.path.exists("answer"):
        time.sleep(0.01)
    start_response("200 OK", [])
    return [b"done"]
`

// gunicorn's workers die of SIGHUP, so only its master may get that signal.
func TestGunicornReloads(t *testing.T) {
	need.Tier(t, need.Long)
	need.Signals()
	c := testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), Nodes: 1})
	s := startMethod{name: "gunicorn", command: "/usr/bin/python3 -m gunicorn --bind 127.0.0.1:0 app:app"}
	tr := newTrial(t, c, s, endMethod{name: "elect", verb: "elect --ttl 10m NAME"})
	tr.must(os.WriteFile(tr.path("app.py"), []byte(slowApp), 0o666))
	tr.startOld()
	var port int
	tr.await("gunicorn listens", func() bool {
		_, rest, _ := strings.Cut(tr.read("output"), "Listening at: http://127.0.0.1:")
		_, err := fmt.Sscanf(rest, "%d (", &port)
		return err == nil
	})
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	tr.must(err)
	defer conn.Close()
	request, err := http.NewRequest("GET", "http://app/", nil)
	tr.must(err)
	tr.must(request.Write(conn))
	tr.await("a worker has the request", func() bool { return tr.read("asked") != "" })

	tr.signal(tr.old.Process.Pid, syscall.SIGHUP)
	tr.await("gunicorn has a new worker", func() bool { return strings.Count(tr.read("output"), "Booting worker") >= 2 })
	tr.must(os.WriteFile(tr.path("answer"), nil, 0o666))
	if reply, err := io.ReadAll(conn); err != nil || !strings.Contains(string(reply), "done") {
		t.Errorf("reply %q, %v\n%s", reply, err, tr)
	}
	tr.signal(tr.old.Process.Pid, syscall.SIGTERM)
	tr.old.Wait()
}
