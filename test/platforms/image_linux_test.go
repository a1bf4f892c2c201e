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
