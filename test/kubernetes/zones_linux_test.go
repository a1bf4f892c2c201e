package kubernetes

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const zoneLabel = "topology.kubernetes.io/zone"

// TestZones starts the nodes and Redis in three zones, of which two are busy. It cuts off the zone
// with the leader and the master, and moves pods whose volumes are in the wrong zone.
func TestZones(t *testing.T) {
	inRedisSandbox(t, func() {
		shell{T: t, dir: "../.."}.pushWriter()
		t.Run("zones", func(t *testing.T) { testZones(newNamespace(t, 1, 2, 3, 4, 5, 6)) })
	})
}

func testZones(n namespace) {
	for _, machine := range []int{2, 3, 5, 6} {
		n.occupy(machine)
	}
	for _, file := range []string{"doozer.yaml", "redis/redis.yaml"} {
		n.replace(file, regexp.MustCompile("accessModes:"), "storageClassName: zonal\n        accessModes:")
	}
	n.installRedis()
	n.checkZones(3)

	leader := n.run(inPod + `status | sed -n '1s/.*leader \(doozer-[0-9]\).*/\1/p'`)
	zone := n.zones("doozer")[leader]
	if zone == "a" {
		n.machines = n.machines[1:] // the writers must be in another zone
	}
	n.startWriter(keyFile)
	n.forRedis().startRedisWriter()
	n.moveRedisMaster(n.run("kubectl get pod %s -o jsonpath='{.spec.nodeName}'", n.podIn(zone, "doozer-redis")))
	n.withoutOutage("cut off", func(n namespace) {
		n.forRedis().crashStep("Redis", func(redis namespace) {
			n.T = redis.T
			cutOff(n, zone)
		})
	})
	n.withoutOutage("wrong zone", moveBetweenZones)
}

// forRedis returns the namespace with a second writer, for Redis.
func (n namespace) forRedis() namespace {
	n.writer = "redis-writer"
	return n
}

// occupy starts a pod that requests 70 % of a machine.
func (n namespace) occupy(machine int) {
	n.run(`cores=$(kubectl get node n%[1]d -o jsonpath='{.status.allocatable.cpu}')
		kubectl -n default create -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: load-%[1]d}
spec:
  nodeName: n%[1]d
  containers:
    - name: load
      image: registry.example.com/pause:1
      resources: {requests: {cpu: $((cores * 700))m, memory: 45Gi}}
END`, machine)
}

// zones returns the zone of each pod of an app, as the page's command prints it.
func (n namespace) zones(app string) map[string]string {
	zones := map[string]string{}
	for line := range strings.Lines(n.run("%s", n.section("Check the zones", "app=doozer", "app="+app)[0].script)) {
		pod, zone, _ := strings.Cut(strings.TrimSpace(line), " ")
		zones[pod] = zone
	}
	return zones
}

func (n namespace) podIn(zone, app string) string {
	for pod, z := range n.zones(app) {
		if z == zone {
			return pod
		}
	}
	n.Fatalf("%s has no pod in the zone %q", app, zone)
	return ""
}

// checkZones checks in how many zones the nodes are, and the servers of Redis.
func (n namespace) checkZones(want int) {
	n.Helper()
	for _, app := range []string{"doozer", "doozer-redis"} {
		zones := n.zones(app)
		if len(slices.Compact(slices.Sorted(maps.Values(zones)))) != want {
			n.Fatalf("the pods are in %v, want %d zones", zones, want)
		}
	}
}

// cutOff disconnects a zone until Kubernetes has noticed that, and both writers have written without it.
func cutOff(n namespace, zone string) {
	machines := n.run("kubectl get nodes -l %s=%s -o jsonpath='{..metadata.name}'", zoneLabel, zone)
	n.run(`for machine in %[1]s; do ip link set $machine down; done
		kubectl wait --for condition=Ready=Unknown nodes %[1]s --timeout 5m`, machines)
	n.awaitWriter()
	n.forRedis().awaitJob()
	n.run(`for machine in %[1]s; do ip link set $machine up; done
		kubectl wait --for condition=Ready nodes %[1]s --timeout 5m`, machines)
	n.awaitReplicas(2)
}

// moveBetweenZones replaces a node and a server while their zone has no room, and again when it has.
func moveBetweenZones(n namespace) {
	zone := n.zones("doozer")["doozer-1"]
	server := n.podIn(zone, "doozer-redis")
	move := func() {
		n.replacePods(func() {
			n.enter(n.section("Check the zones", "doozer-1", server)[1], n.section("Check the zones")[1])
		}, "doozer-1", server)
	}
	lost := n.forRedis().missingJobs(func(namespace) {
		n.run("kubectl cordon -l %s=%s", zoneLabel, zone)
		move()
		n.checkZones(2)
		n.run("kubectl uncordon -l %s=%s", zoneLabel, zone)
		move()
		n.checkZones(3)
	})
	if len(lost) > 0 {
		n.Errorf("the master lacks %d jobs, first %v", len(lost), lost[0])
	}
}
