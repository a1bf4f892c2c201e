package platforms

import (
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/version"
)

// TestImage tests the result of make image.
func TestImage(t *testing.T) {
	inSandbox(t, func(t *testing.T) {
		follow(t, "Container")
		sh(t, "podman cp doozer:/doozer /run/bin/")
		await(t, "curl -fsS 127.0.0.1:8000/readyz", "")
		step(t, "programs", testPrograms)
		step(t, "confinement", func(t *testing.T) { checkConfined(t, "doozer") })
		step(t, "stop and start", testStopAndStart)
		step(t, "lock", testLock)
		step(t, "exec", testExec)
		sh(t, "podman rm -f doozer")
		step(t, "memory", testMemory)
		step(t, "Docker's Compose", testDockerCompose)
	})
}

func testPrograms(t *testing.T) {
	await(t, "podman run --rm localhost/doozer", "--data-dir")
	await(t, "podman exec doozer doozer version", version.Number)
}

// checkConfined asks the kernel whether the node in a container is its process 1, with the
// image's user, no capabilities and a read-only root.
func checkConfined(t *testing.T, container string) {
	t.Helper()
	pid := sh(t, "podman inspect -f {{.State.Pid}} "+container)
	status := sh(t, "cat /proc/$1/status", pid)
	for _, want := range []string{"Name:\tdoozerd\n", "NSpid:\t" + pid + "\t1\n", "Uid:\t65532\t", "CapBnd:\t0000000000000000\n"} {
		if !strings.Contains(status, want) {
			t.Errorf("the status of %s lacks %q:\n%s", container, want, status)
		}
	}
	expect(t, "findmnt -n -o VFS-OPTIONS --task "+pid+" / | cut -d, -f1", "ro")
}

func testStopAndStart(t *testing.T) {
	sh(t, "doozer set /app/limit 10; podman stop -t 120 doozer")
	expect(t, "podman wait doozer", "0")
	sh(t, "podman start doozer")
	await(t, "curl -fsS 127.0.0.1:8000/readyz", "")
	expect(t, "curl -fsS 127.0.0.1:8000/v1/files/app/limit", "10")
}

// testLock runs doozer lock as process 1.
func testLock(t *testing.T) {
	const lock = " --network host --read-only --cap-drop all --entrypoint doozer localhost/doozer lock "
	expect(t, "podman run --rm"+lock+"job -- doozer get /missing || echo $?", "3")

	hold := func(ttl string) {
		sh(t, "podman run -d --replace --name holder"+lock+"--ttl $1 job -- doozer watch --snapshot /app/limit", ttl)
		await(t, "podman logs holder", "/app/limit")
		// Neither may take the holder for dead because it can't see its process.
		expect(t, "doozer lock -w 1s job -- true || echo $?", "75")
		expect(t, "podman run --rm"+lock+"-w 1s job -- doozer rev || echo $?", "75")
	}
	hold("10m")
	sh(t, "podman stop -t 120 holder; doozer lock -w 0 job -- true")
	hold("15s")
	sh(t, "podman kill holder; doozer lock -w 2m job -- true")
}

// importPython creates a stand-in for an application's image. Like that of importGo, it is empty
// but for the application, and gets the machine's programs as mounts.
const importPython = `mkdir -p /run/python/{usr/local/bin,tmp,app}
	cd /run/python
	ln -s usr/bin usr/lib usr/lib64 .
	printf '#!/bin/sh\nexec python3 -m gunicorn "$@"\n' >usr/local/bin/gunicorn
	chmod +x usr/local/bin/gunicorn
	cat >app/app.py <<END
import os
def app(environ, start_response):
    host = os.environ["DB_HOST"]
    start_response("500 No database" if host == "typo" else "200 OK", [])
    return [host.encode()]
END
	tar -c . | podman import -c 'ENV PATH=/usr/local/bin:/usr/bin' -c 'WORKDIR /app' - localhost/python`

// testExec runs the container of docs/config.md through a good change, a bad one and a stop.
func testExec(t *testing.T) {
	_, lines, _ := strings.Cut(sh(t, "cat docs/config.md"), "```dockerfile\n")
	lines, _, _ = strings.Cut(lines, "```")
	sh(t, importPython)
	sh(t, `mkdir /run/app
		printf 'FROM localhost/python\n%s' "$1" >/run/app/Containerfile
		buildah build -t localhost/app /run/app
		doozer set /app/env/DB_HOST db1
		podman run -d --name app --cap-drop all --network container:doozer -e DOOZER_URI=127.0.0.1:8046 \
			$(printf -- '-v %s ' /usr/bin:/usr/bin:ro /usr/lib:/usr/lib:ro /usr/lib64:/usr/lib64:ro) localhost/app`, lines)
	const get = "nsenter -n -t $(podman inspect -f {{.State.Pid}} app) curl -fsS 127.0.0.1:8080"
	await(t, get, "db1")
	sh(t, "doozer set /app/env/DB_HOST db2; doozer rollout /app/env --wait 5m")
	expect(t, get, "db2")

	rev := sh(t, "doozer set /app/env/DB_HOST typo")
	out := sh(t, "doozer rollout /app/env --wait 5m 2>&1 || echo status $?")
	for _, want := range []string{"DB_HOST", "status 500", "undo " + rev, "status 1"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output of rollout lacks %q:\n%s", want, out)
		}
	}
	await(t, get, "db2")
	sh(t, "doozer undo $1; doozer rollout /app/env --wait 5m", rev)

	sh(t, "podman stop -t 120 app")
	expect(t, "podman wait app", "143")
	expect(t, "doozer rollout /app/env >/dev/null || echo $?", "3")
	sh(t, "podman rm app")
}

// testMemory checks that a node notices limits. The sandbox can't create cgroups, so a plain
// file stands in for the kernel's.
func testMemory(t *testing.T) {
	sh(t, "mkdir /run/cgroup; echo $((512 << 20)) >/run/cgroup/memory.max; chmod -R a+rX /run/cgroup")
	for _, c := range []struct{ flag, store string }{
		{"-v /run/cgroup:/sys/fs/cgroup:ro", "64.0 MiB"},
		// --ulimit replaces all limits of the sandbox.
		{fmt.Sprint("--ulimit nofile=4096 --ulimit nproc=4096 --ulimit data=", 1<<30), "192.0 MiB"},
	} {
		sh(t, "podman run -d --name small --network host $1 localhost/doozer --data-dir /data/node", c.flag)
		await(t, "doozer get /ctl/cluster/usage", "of "+c.store)
		sh(t, "podman rm -fv small")
	}
}
