package kubernetes

import (
	"crypto/tls"
	"encoding/pem"
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

var oldProbe = flag.Bool("old-probe", false, "probe only /readyz in the rounds, which must then fail")

func TestKubernetes(t *testing.T) {
	need.Tier(t, need.Long)
	if *oldSource == "" {
		enterSandbox(t)
		return
	}
	checkSealed(t)
	buildImages(t)
	// The writer of each round finds the nodes in another way.
	t.Run("round-1", func(t *testing.T) { testRound(newNamespace(t, 1, 2, 3), keyFile) })
	t.Run("round-2", func(t *testing.T) { testRound(newNamespace(t, 2, 4, 5), "doozer:?srv=doozer&key="+keyFile) })
	t.Run("round-3", func(t *testing.T) { testRound(newNamespace(t, 3, 4, 5), "doozer:?ca=doozer:8046&key="+keyFile) })
	t.Run("upkeep", func(t *testing.T) { testUpkeep(newNamespace(t, 4, 3, 5)) })
	t.Run("from-previous", func(t *testing.T) {
		shell{T: t}.pushRelease(*oldSource, "0.10.0") // it compiles, so it goes before the namespaces start
		testFromPrevious(newNamespace(t, 1, 3, 4))
	})
	t.Run("gitops", func(t *testing.T) { testGitOps(newNamespace(t, 1, 2, 5)) })
	t.Run("disaster", func(t *testing.T) { testDisaster(newNamespace(t, 2, 3, 4)) })
	t.Run("machines", func(t *testing.T) { testMachines(newNamespace(t, 1, 2, 6)) })
	t.Run("laptop", func(t *testing.T) { testLaptop(newNamespace(t, 5)) })
}

func (n namespace) install(target string) {
	n.step("start", func(n namespace) {
		n.follow("Start the nodes")
		n.startWriter(target)
	})
}

// testRound replaces all pods by the rollout of a new tag, and then by evictions.
func testRound(n namespace, target string) {
	if *oldProbe {
		probe := regexp.MustCompile(`(?s)readinessProbe:.*?securityContext:`)
		n.replace("doozer.yaml", probe, "readinessProbe: {httpGet: {path: /readyz, port: web, scheme: HTTPS}, periodSeconds: 5, timeoutSeconds: 2}\n          securityContext:")
	}
	n.install(target)
	n.withoutOutage("rollout", func(n namespace) {
		n.replacePods(func() {
			n.edit("image/kustomization.yaml", n.section("Build the image", "v1", "v2")[1])
			n.follow("Upgrade")
		}, threePods...)
	})
	n.withoutOutage("evictions", func(n namespace) { n.replacePods(n.evictAll, threePods...) })
}

// evictAll evicts each pod as soon as the disruption budget allows it, as drains of their machines do.
// Whether a pod stops too early depends on the order in which the caches expire. So evictAll takes
// the pods in the opposite order to a rollout.
func (n namespace) evictAll() {
	refused := false
	for _, pod := range threePods {
		n.retry(func() error {
			_, err := n.try(`kubectl create --raw /api/v1/namespaces/%s/pods/%s/eviction -f - <<<'
				{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%[2]s"}}'`, n.name, pod)
			if err != nil && strings.Contains(err.Error(), "disruption budget") {
				refused = true
			}
			return err
		})
	}
	if !refused {
		n.Error("the disruption budget has refused no eviction")
	}
}

// testUpkeep replaces a volume, the keys, and all pods at once.
func testUpkeep(n namespace) {
	n.install(keyFile)
	n.step("start the archiver", func(n namespace) { n.follow("Start the archiver") })
	n.withoutOutage("lost volume", func(n namespace) {
		n.replacePods(func() { n.enter(n.section("Lost volumes and dead machines")[1]) }, "doozer-1")
	})
	n.withoutOutage("renew keys", renewKeys)
	n.withOutage("restart all", func(n namespace) {
		n.replacePods(func() { n.run("kubectl delete pods -l app=doozer") }, threePods...)
	})
}

func renewKeys(n namespace) {
	hasCurrentKey := func(pod string) error {
		conn, err := tls.Dial("tcp", n.host(pod)+":8000", &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			return err
		}
		defer conn.Close()
		served := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: conn.ConnectionState().PeerCertificates[0].Raw})
		if !strings.Contains(n.read("../doozer-keys/"+pod+".node"), string(served)) {
			return fmt.Errorf("the certificate of %s is not in its key file", pod)
		}
		return nil
	}
	old := n.read("../doozer-keys/doozer-0.node")
	n.follow("Renew keys")
	if n.read("../doozer-keys/doozer-0.node") == old {
		n.Fatal("the key file has not changed")
	}
	for _, pod := range threePods {
		n.retry(func() error { return hasCurrentKey(pod) })
	}
}

// testMachines changes the machines and the voters. No other test uses n6.
func testMachines(n namespace) {
	n.install(keyFile)
	onN6 := func(n namespace) string {
		return n.run("kubectl get pods -l app=doozer --field-selector spec.nodeName=n6 -o jsonpath='{.items[0].metadata.name}'")
	}
	n.withoutOutage("drain", func(n namespace) {
		n.replacePods(func() { n.run("kubectl drain n6; kubectl uncordon n6") }, onN6(n))
	})
	n.withoutOutage("dead machine", func(n namespace) {
		pod := onN6(n)
		n.addMachines(3)
		shell{T: n.T}.run("./sandbox --cut 6")
		n.replacePods(func() { n.enter(n.section("Lost volumes and dead machines", "worker-2", "n6", "doozer-1", pod)[:2]...) }, pod)
	})
	blocks := n.section("Five voters and back")
	n.withoutOutage("five voters", func(n namespace) {
		n.addMachines(4, 5)
		n.enter(blocks[:3]...)
		n.run("kubectl get pods doozer-{3,4}")
	})
	n.withoutOutage("three voters", func(n namespace) {
		n.enter(blocks[3:]...)
		n.run("kubectl wait --for delete pods doozer-{3,4} --timeout 5m")
	})
}

// testLaptop follows the rest of the page on a single machine.
func testLaptop(n namespace) {
	n.follow("On a laptop")
	n.install(keyFile)
	n.withoutOutage("archiver and client", func(n namespace) {
		n.follow("Start the archiver")
		n.follow("Run a client")
	})
	n.withoutOutage("own name", useOwnName)
	n.withoutOutage("single files", restoreSingleFiles)
	n.withoutOutage("Prometheus", scrape)
	n.withOutage("restore a file", restoreFile)
	n.withOutage("restore the archive", restoreArchive)
}

const inArchiver = "kubectl exec doozer-archive-0 -- "

// restoreSingleFiles brings a deleted and a changed file back from the archive.
func restoreSingleFiles(n namespace) {
	good := n.run(inPod + "set /app/shape round")
	n.run(inPod + "del /app/color")
	n.awaitArchive(n.run(inPod + "set /app/shape flat"))
	const heading = "Restore single files"
	n.write("look", n.section(heading, "2026-12-23T15:04:05Z", good)[0].script)
	n.run("mkfifo keyboard")
	n.start("script -qc 'sh look' /dev/null <>keyboard >look.log") // gives it a terminal
	n.await("/key", "cat look.log")
	key := n.run("grep -om1 '/tmp/.*/key' look.log")
	n.enter(n.section(heading, "/tmp/doozerd-look-1899967417/key", key)[1])
	for file, want := range map[string]string{"/app/color": "teal", "/app/shape": "round"} {
		if got := n.run(inPod+"get %s", file); got != want {
			n.Errorf("%s is %q, want %q", file, got, want)
		}
	}
	n.write("keyboard", "\x03") // Ctrl-C
	n.await("", "! pgrep -f '^doozerd look /archive/doozer'")
}

func (n namespace) awaitArchive(rev string) {
	n.await("true", inArchiver+"doozer archive /archive/doozer --list -o json | jq '.to >= %s'", rev)
}

func useOwnName(n namespace) {
	blocks := n.section("Work under your own name")
	n.enter(blocks[0])
	n.start("%s >forward.log", strings.TrimSpace(blocks[1].script))
	n.await("8046", "cat forward.log")
	if log := n.run("%s", blocks[2].script); !strings.Contains(log, " ann") {
		n.Errorf("the history does not name ann:\n%s", log)
	}
	token := n.run("%s", blocks[3].script)
	n.await("<title>", "curl -fsSk https://localhost:8000/")
	n.await("teal", "curl -fsSk -H 'authorization: Bearer %s' https://localhost:8000/v1/files/app/color", token)
}

// scrape runs Prometheus outside the cluster, with the files of the Secret in a directory.
func scrape(n namespace) {
	dir := n.TempDir()
	blocks := n.section("Monitor with Prometheus", "/etc/doozer", dir)
	n.enter(blocks[0])
	n.run(`for file in token ca.crt; do
			kubectl get secret doozer-prometheus -o json | jq -r --arg file $file '.data[$file]' | base64 -d >%s/$file
		done`, dir)
	n.write("prometheus.yml", "global: {scrape_interval: 2s}\n"+blocks[1].settings)
	n.start("prometheus --config.file prometheus.yml --storage.tsdb.path %s/data --web.listen-address 127.0.0.1:9090", dir)
	n.await("=> 3 @", `promtool query instant http://127.0.0.1:9090 'sum(up{job="doozer"})'`)
	n.await("=> 1 @", `promtool query instant http://127.0.0.1:9090 'sum(up{job="doozer-archive"})'`)
}

// restoreFile loses all volumes, and checks that the new pods start no store before the restore.
func restoreFile(n namespace) {
	saved := len(n.events())
	n.follow("Back up")
	n.run(inPod + "set /app/color red")
	n.run("kubectl delete pvc,pods -l app=doozer")
	for i, pod := range threePods {
		n.await("about to join, too", "kubectl logs %s | grep by=%s", pod, threePods[(i+1)%3])
	}
	if out, err := n.try(inPod + "rev"); err == nil {
		n.Fatalf("three empty pods serve a store at rev %s", out)
	}
	n.restore(n.section("Restore")[1], saved, "teal")
}

func restoreArchive(n namespace) {
	saved := len(n.events())
	blue := n.run(inPod + "set /app/color blue")
	red := n.run(inPod + "set /app/color red")
	n.awaitArchive(red)
	n.replace("restore-archive/job.yaml", regexp.MustCompile(`# - --to=.*`), "- --to="+blue)
	n.restore(n.section("Restore")[2], saved, "blue")
	n.await("whole", inArchiver+"doozerd verify /archive/doozer")
}

// restore follows the page's steps with one of its sources. That has the writes in the first saved
// events, and the given color.
func (n namespace) restore(source block, saved int, color string) {
	blocks := n.section("Restore")
	n.enter(blocks[0])
	for _, w := range only(n.events()[saved:], "wrote") {
		n.undone[w.detail] = true
	}
	n.enter(source, blocks[4])
	if got := n.run(inPod + "get /app/color"); got != color {
		n.Errorf("after the restore, the color is %q, want %q", got, color)
	}
}
