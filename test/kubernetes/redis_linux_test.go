package kubernetes

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

var redisPods = []string{"doozer-redis-0", "doozer-redis-1", "doozer-redis-2"}

// TestRedis types docs/redis-kubernetes.md on three machines, which also run the nodes. A
// client adds jobs all the time, and each step prints the lost ones and the longest pause.
//
// The test has a separate sandbox, because it cuts a machine's power and needs kube-proxy.
// An image of conda-forge's Redis stands in for that of Docker Hub.
func TestRedis(t *testing.T) {
	inRedisSandbox(t, func() {
		t.Run("queue", func(t *testing.T) { testRedisQueue(newNamespace(t, 1, 2, 3)) })
		t.Run("cache", func(t *testing.T) { testRedisCache(newNamespace(t, 4, 5, 6)) })
		t.Run("groups", func(t *testing.T) { testRedisGroups(newNamespace(t, 4, 5, 6)) })
		t.Run("loss", func(t *testing.T) { testRedisLoss(newNamespace(t, 4, 5, 6)) })
	})
}

// inRedisSandbox calls f in a sandbox of the test's own, with kube-proxy and the images of Redis.
func inRedisSandbox(t *testing.T, f func()) {
	need.Tier(t, need.Long)
	alone := "^" + t.Name() + "$"
	selected := flag.Lookup("test.run").Value.String()
	if *oldSource == "" {
		need.Program(t, "nft")
		check(t, flag.Set("test.run", alone))
		defer flag.Set("test.run", selected)
		enterSandbox(t)
		return
	}
	if selected != alone {
		t.Skip("this is the sandbox of another test")
	}
	checkSealed(t)
	buildRedisImages(t)
	for machine := 1; machine <= 6; machine++ {
		shell{T: t}.start(`nsenter --net=/run/netns/n%d kube-proxy --hostname-override n%[1]d \
			--kubeconfig "$KUBECONFIG" --proxy-mode nftables --oom-score-adj 0 --conntrack-max-per-core 0 \
			--conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0`, machine)
	}
	f()
}

// buildRedisImages pushes images of doozer, and of the servers that
// test/failover/install provides. The latter also have the writer.
func buildRedisImages(t *testing.T) {
	sh := shell{T: t, dir: "../.."}
	sh.run(`git config --global safe.directory "$PWD"`)
	sh.enter(section(t, "Build the image")[0])
	sh.run(`CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o ~/redis/writer ./test/kubernetes/rediswriter
		servers=$(realpath "$(dirname "$(command -v kubelet)")/../../../redis")
		for server in redis-8.8 valkey-9.1; do
			image=$(buildah from scratch)
			root=$(buildah mount $image)
			programs=("$servers"/$server/bin/redis-{server,cli} /bin/{sh,cat,rm,date,grep,mktemp,sync} /usr/bin/{awk,head,tail,tr,truncate,wc})
			install -D -t $root/bin "${programs[@]}" ~/redis/writer
			ldd "${programs[@]}" | awk '$2 == "=>" {print $3}' | sort -u | xargs install -D -t $root/lib
			cp --parents "$(ldd /bin/sh | grep -o '/.*/ld-[^ ]*')" $root
			buildah commit $image registry.example.com/${server/-/:}
			buildah push registry.example.com/${server/-/:}
		done`)
	t.Setenv("PATH", sh.run(`buildah mount "$(buildah from registry.example.com/doozer:v1)"`)+":"+os.Getenv("PATH"))
}

// redisSection is like section for docs/redis-kubernetes.md.
func (n namespace) redisSection(heading string, oldNew ...string) []block {
	n.Helper()
	return sectionOf(n.T, "docs/redis-kubernetes.md", heading, append(oldNew, ".default.", "."+n.name+".")...)
}

// installRedis starts the nodes and a group.
func (n namespace) installRedis() {
	n.follow("Start the nodes")
	n.useRedisImage("redis", "8.8")
	n.enter(n.redisSection("Start a group")...)
}

func (n namespace) useRedisImage(name, tag string) {
	n.replace("redis/image/kustomization.yaml", regexp.MustCompile(`newName: .*"`), "newName: registry.example.com/"+name+`, newTag: "`+tag+`"`)
}

func testRedisQueue(n namespace) {
	start := n.redisSection("Start a group")[2]
	scrape := n.redisSection("Monitor with Prometheus")[0]
	n.step("start", func(n namespace) {
		n.installRedis()
		n.enter(n.redisSection("Connect clients")...)
		n.startRedisWriter()
		checkRedisPods(n)
	})
	n.step("Prometheus", func(n namespace) {
		n.write("prometheus.yml", "global: {scrape_interval: 2s}\n"+scrape.settings)
		n.start("prometheus --config.file prometheus.yml --storage.tsdb.path %s --web.listen-address 127.0.0.1:9090", n.TempDir())
		n.await("=> 3 @", `promtool query instant http://127.0.0.1:9090 'sum(doozer_redis_has_master{job="doozer-redis"})'`)
	})
	n.orderlyStep("rollout", func(n namespace) {
		n.run("echo 'tcp-keepalive 60' >>redis/redis.conf")
		n.replacePods(func() { n.enter(start) }, redisPods...)
	})
	n.orderlyStep("drain", func(n namespace) {
		n.replacePods(func() {
			n.run("kubectl drain n2")
			n.await("[0]", "kubectl get pdb doozer-redis -o jsonpath='[{.status.disruptionsAllowed}]'")
			n.run("kubectl uncordon n2")
		}, n.moveRedisMaster("n2"))
	})
	deleteMaster := func(command string) func(namespace) {
		return func(n namespace) {
			pod := n.redisMaster()
			n.replacePods(func() { n.run(command, pod) }, pod)
		}
	}
	n.orderlyStep("deleted pod", deleteMaster("kubectl delete pod %s"))
	n.orderlyStep("lost volume", deleteMaster("kubectl delete pvc/data-%s pod/%[1]s"))
	n.orderlyStep("restart all", restartRedisPods)
	n.orderlyStep("restart all and the nodes", func(n namespace) {
		// kubectl can wait forever for a pod whose successor has the same name.
		n.replacePods(func() { n.run("kubectl delete pods --wait=false -l 'app in (doozer, doozer-redis)'") },
			slices.Concat(threePods, redisPods)...)
	})
	changeRedisPassword(n)
	n.crashStep("hung master", func(n namespace) {
		pod := n.redisMaster()
		pid := n.run(inRedis+`redis-cli INFO server | sed -n 's/^process_id://p'`, pod)
		n.run(inRedis+"sh -c 'kill -STOP %s'", pod, pid)
		n.await("its agent killed it", inPod+"redis history")
		n.awaitReplicas(2)
	})
	n.crashStep("torn file", tearMastersFile)
	n.crashStep("pod deleted by force", deleteMaster("kubectl delete pod %s --force --grace-period 0"))
	n.crashStep("dead machine", func(n namespace) {
		n.run(inPod + "cluster ready --wait 5m")
		machine := "n3" // neither that of the writer, nor that of inPod
		if n.run("kubectl get pod doozer-0 -o jsonpath='{.spec.nodeName}'") == machine {
			machine = "n2"
		}
		n.moveRedisMaster(machine)
		shell{T: n.T}.run("./sandbox --cut %s", machine[1:])
		n.awaitReplicas(1)
	})
}

// tearMastersFile kills the master, and leaves zeros at the end of its file, as a power cut does.
func tearMastersFile(n namespace) {
	pod := n.redisMaster()
	pid := n.run(inRedis+`redis-cli INFO server | sed -n 's/^process_id://p' | tr -d '\r'`, pod)
	const tear = "for f in /data/appendonlydir/*.incr.aof; do head -c 1500 /dev/zero >>$f; done"
	// The end of Redis can end the command too.
	n.run(inRedis+"sh -c 'kill -STOP %s; %s; kill -9 %[2]s' || true", pod, pid, tear)
	n.await("", inRedis+"sh -c 'test -s /data/appendonlydir/torn-*'", pod)
	n.awaitReplicas(2)
}

// changeRedisPassword types the steps of docs/redis-operations.md. While both passwords are valid,
// the writer must follow a new master with the old one.
func changeRedisPassword(n namespace) {
	steps := sectionOf(n.T, "docs/redis-operations.md", "In Kubernetes")
	for i := range steps { // the page uses one shell
		steps[i].script = "touch ~/shell; . ~/shell\n" + steps[i].script + "[ $? = 0 ]\n{ declare -f; declare -p old new; } >~/shell"
	}
	n.orderlyStep("new password", func(n namespace) { n.enter(steps[:2]...) })
	n.orderlyStep("deleted pod with two passwords", func(n namespace) {
		pod := n.redisMaster()
		n.replacePods(func() { n.run("kubectl delete pod %s", pod) }, pod)
	})
	n.run("kubectl delete pod writer")
	n.run(inRedis+"redis-cli RENAME jobs old-jobs", n.redisMaster()) // the next writer repeats the numbers
	n.startRedisWriter()
	n.orderlyStep("old password removed", func(n namespace) {
		n.replacePods(func() { n.enter(steps[2]) }, redisPods...)
		for _, pod := range redisPods {
			for _, port := range []int{6379, 26379} {
				n.await("WRONGPASS", ". ~/shell; "+inRedis+"redis-cli -p %d AUTH $old", pod, port)
			}
		}
	})
}

func checkRedisPods(n namespace) {
	machines := n.run("kubectl get pods -l app=doozer-redis -o json | jq -r '[.items[].spec.nodeName] | sort | join(\" \")'")
	if machines != "n1 n2 n3" {
		n.Errorf("the pods are on %s, want n1 n2 n3", machines)
	}
	password := n.run("kubectl get secret doozer-redis-auth -o jsonpath='{.data.password}' | base64 -d")
	// Redis overwrites its arguments, so also read those that it was given.
	args := n.run("ps -eww -o args; jq .process.args /proc/$(pgrep -ox kubelet)/root/run/containerd/*.task/k8s.io/*/config.json")
	if strings.Contains(args, password) {
		n.Error("the password is in the arguments of a process")
	}
	for _, port := range []int{6379, 26379} {
		n.await("NOAUTH", inRedis+"sh -c 'unset REDISCLI_AUTH; redis-cli -p %d ROLE'", redisPods[0], port)
	}
}

func restartRedisPods(n namespace) {
	n.replacePods(func() { n.run("kubectl delete pods --wait=false -l app=doozer-redis") }, redisPods...)
}

// testRedisCache checks that a group without volumes keeps its keys in a rollout, and starts
// empty after a restart of all pods.
func testRedisCache(n namespace) {
	steps := n.redisSection("Start a group", "init --group cache", "init --group cache restart_wait_ms=0")
	start := steps[2]
	n.follow("Start the nodes")
	n.useRedisImage("valkey", "9.1")
	n.edit("redis/kustomization.yaml", n.redisSection("A cache without volumes")[0])
	n.enter(steps...)
	increment := func(want string) {
		n.awaitReplicas(2)
		if got := n.run(inRedis+"redis-cli INCR n", n.redisMaster()); got != want {
			n.Fatalf("INCR n = %s, want %s", got, want)
		}
	}
	increment("1")
	n.replacePods(func() { n.run("kubectl rollout restart statefulset doozer-redis") }, redisPods...)
	increment("2")
	// One new pod could otherwise copy the keys from the last old one.
	n.run("kubectl delete statefulset doozer-redis --cascade=foreground")
	n.enter(start)
	increment("1")
}
