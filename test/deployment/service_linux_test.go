package deployment

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// binEnv names the directory with doozer and doozerd.
const binEnv = "DOOZER_TEST_PROGRAMS"

// stubbornJob logs its start and each SIGTERM. Only SIGKILL ends it.
const stubbornJob = `#!/bin/sh
trap 'echo term >>/var/lib/app/log' TERM
echo start >>/var/lib/app/log
while :; do sleep 1; done
`

func TestMain(m *testing.M) {
	defer programs.Remove()
	m.Run()
}

// TestService runs the manual's unit with each command, and with only the rights that it names.
func TestService(t *testing.T) {
	need.Tier(t, need.Long)
	if os.Getenv(isolatedEnv) == "" {
		needHosts(t)
		t.Setenv("CGO_ENABLED", "0") // the host may have an older C library
		rerun(t, binEnv+"="+programs.Dir(t))
		return
	}
	h := startHosts(t, "h1")[0]
	shell(t, `cp "$1/doozer" "$1/doozerd" "$2/usr/bin"`, os.Getenv(binEnv), h.root)
	h.run(t, "doozerd init a=127.0.0.1; useradd app; install -d -o app /opt/app /var/lib/app")
	h.serve(t, "doozer-node", h.root+"/usr/bin/doozerd", "--node /root/a.node --data-dir /root/data")
	h.await(t, "doozer set /app/limit 10")
	h.write(t, "/opt/app/app.tmpl", `limit={{get "/app/limit"}}`)
	for _, name := range []string{"scheduler", "report", "reload"} {
		h.write(t, "/opt/app/"+name, stubbornJob)
		h.run(t, "chmod +x /opt/app/"+name)
	}

	t.Run("elect", func(t *testing.T) {
		h.startApp(t, "", "")
		h.await(t, "cat /var/lib/app/log", "start\n")
		h.run(t, "systemctl stop doozer-node")
		h.await(t, "journalctl -u app", "status=76")
		h.run(t, "rm /var/lib/app/log; systemctl start doozer-node")
		h.checkStop(t)
	})
	for _, verb := range []string{"once", "render"} {
		t.Run(verb, func(t *testing.T) {
			args, rights, _ := strings.Cut(between(t, "docs/locks.md", "| `doozer "+verb, "` |\n"), "` | `")
			h.startApp(t, "ExecStart=doozer "+verb+args, rights)
			h.checkStop(t)
		})
	}
	t.Run("health check", h.testHealthCheck)
	t.Run("exec", h.testExec)
}

// databaseApp logs its start. It responds with 500 if DB_HOST has a typo.
const databaseApp = `#!/usr/bin/python3
import http.server, os

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(500 if os.environ["DB_HOST"] == "typo" else 200)
        self.end_headers()

with open("/var/lib/app/log", "a") as log:
    print(os.environ["DB_HOST"], end=" ", file=log)
http.server.HTTPServer(("127.0.0.1", 8080), Handler).serve_forever()
`

// testExec runs the unit of docs/config.md through a good change, one that fails its check, and a
// start without the store.
func (h *host) testExec(t *testing.T) {
	h.write(t, "/opt/app/server", databaseApp)
	h.write(t, "/etc/systemd/system/app.service", between(t, "docs/config.md", "```ini\n", "```"))
	h.run(t, "doozer access add "+between(t, "docs/config.md", "$ doozer access add ", "\n"))
	h.run(t, `chmod +x /opt/app/server; install -D -o app -m 600 app.key /etc/doozer/app.key
		doozer set /app/env/DB_HOST db1; systemctl enable --now app`)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(h.run(t, "journalctl -u app"))
		}
	})
	rollout := "doozer rollout " + between(t, "docs/config.md", "$ doozer rollout ", "\n")
	h.await(t, "cat /var/lib/app/log", "db1")
	h.run(t, "doozer set /app/env/DB_HOST db2; "+rollout)

	rev := strings.TrimSpace(h.run(t, "doozer set /app/env/DB_HOST typo"))
	out := h.run(t, rollout+" 2>&1 || echo status $?")
	for _, want := range []string{"DB_HOST", "status 500", "undo " + rev, "status 1"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output of rollout lacks %q:\n%s", want, out)
		}
	}
	h.run(t, "doozer undo "+rev+"; "+rollout)

	h.run(t, "systemctl stop app doozer-node")
	h.await(t, "systemctl show -p Result app", "success")
	h.run(t, "systemctl start app")
	h.await(t, "cat /var/lib/app/log", "db1 db2 typo db2 db2")
}

// startApp follows the manual's steps for the unit. Unless they are empty, start and rights
// replace those of elect.
func (h *host) startApp(t *testing.T, start, rights string) {
	t.Helper()
	unit := between(t, "docs/locks.md", "```ini\n", "```")
	steps := between(t, "docs/locks.md", unit+"```", "\nWith ")
	if start != "" {
		unit = regexp.MustCompile(`ExecStart=.*`).ReplaceAllLiteralString(unit, start)
		steps = strings.Replace(steps, "--lock scheduler", rights, 1)
	}
	h.write(t, "/etc/systemd/system/app.service", unit)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(h.run(t, "journalctl -u app"))
		}
		h.run(t, "systemctl disable --now app; doozer access rm app; rm -f app.key /var/lib/app/log")
	})
	for _, c := range codeBlocks(steps)[0] {
		h.enter(t, c)
	}
}

// checkStop waits for the job, and stops the unit. The job must get one SIGTERM, and doozer must
// end it and release its locks before systemd's timeout.
func (h *host) checkStop(t *testing.T) {
	t.Helper()
	h.await(t, "cat /var/lib/app/log", "start\n")
	h.run(t, "systemctl stop app")
	if log := h.run(t, "cat /var/lib/app/log"); log != "start\nterm\n" {
		t.Errorf("the job has logged %q, want one start and one SIGTERM", log)
	}
	if result := h.run(t, "systemctl show -p Result app"); strings.Contains(result, "timeout") {
		t.Error("systemd has killed doozer")
	}
	if locks := h.run(t, "doozer locks -o json"); locks != "" {
		t.Errorf("locks remain after the stop: %s", locks)
	}
}

// testHealthCheck checks that a server is not registered while it hangs or responds with errors.
func (h *host) testHealthCheck(t *testing.T) {
	addr := h.ip + ":8080"
	h.run(t, "touch /srv/health; systemd-run --unit web python3 -m http.server --directory /srv 8080")
	defer h.run(t, "systemctl stop web") // testExec needs its port
	h.await(t, "curl -f "+addr+"/health")
	start := strings.ReplaceAll(between(t, "docs/services.md", "```ini\n", "```"), "10.0.0.7:8080", addr)
	h.startApp(t, start, between(t, "docs/services.md", "Its key needs `", "`"))
	h.await(t, "doozer registry ls web", addr)
	for _, fault := range []struct{ begin, end string }{
		{"systemctl kill -s STOP web", "systemctl kill -s CONT web"},
		{"rm /srv/health", "touch /srv/health"},
	} {
		const changes = "doozer log '/service/web/*'"
		const restarts = "systemctl show --value -p NRestarts app"
		h.run(t, fault.begin)
		h.await(t, `list=$(doozer registry ls web -o json); test -z "$list"`)
		before := h.run(t, changes)
		h.await(t, "test $(($("+restarts+") - 2)) -ge "+h.run(t, restarts))
		if after := h.run(t, changes); after != before {
			t.Errorf("after %q, a restart has registered the server:\n%s", fault.begin, after)
		}
		h.run(t, fault.end)
		h.await(t, "doozer registry ls web", addr)
	}
}
