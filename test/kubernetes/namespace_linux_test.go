package kubernetes

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// cacheTTL is the time for which the sandbox's DNS caches keep an answer.
const cacheTTL = 30 * time.Second

// namespace is the shell of a team that has its own namespace, home directory and manifests.
type namespace struct {
	shell
	name     string
	writer   string          // the pod whose events the test reads
	machines []int           // on which its pods run at first
	undone   map[string]bool // the acknowledged files that a restore may have removed
}

// newNamespace creates a namespace with the name of the test, and lets the test run in parallel.
func newNamespace(t *testing.T, machines ...int) namespace {
	t.Parallel()
	home := t.TempDir()
	n := namespace{
		T: t, dir: home + "/kubernetes", env: []string{"HOME=" + home, "KUBECONFIG=" + home + "/config"},
		name:     t.Name()[strings.LastIndex(t.Name(), "/")+1:],
		writer:   "writer",
		machines: machines,
		undone:   map[string]bool{},
	}
	shell{T: t}.run(`cp -r ../../packaging/kubernetes %[1]q; cp "$KUBECONFIG" %[1]q/config`, home)
	n.create()
	n.addMachines(machines...)
	n.edit("image/kustomization.yaml", n.section("Build the image")[1])
	n.staggerCaches()
	t.Cleanup(func() {
		if t.Failed() {
			n.logPods()
		}
		n.run("kubectl delete namespace %s --wait=false", n.name) // the others need the processors
	})
	return n
}

// create creates the namespace, and makes it kubectl's current one.
func (n namespace) create() {
	n.run(`kubectl create namespace %[1]s
		%[2]s
		kubectl config set-context --current --namespace %[1]s`, n.name, n.restrict(n.name))
}

// restrict returns commands that keep the pods of a namespace unprivileged, and on n's machines.
func (n namespace) restrict(name string) string {
	return fmt.Sprintf("kubectl label namespace %[1]s pod-security.kubernetes.io/enforce=restricted; "+
		"kubectl annotate namespace %[1]s scheduler.alpha.kubernetes.io/node-selector=%[2]s=yes", name, n.name)
}

func (n namespace) addMachines(machines ...int) {
	for _, m := range machines {
		n.run("kubectl label node n%d %s=yes", m, n.name)
	}
}

// staggerCaches spreads the times at which the machines' caches expire evenly. It looks up the
// pods' names every second, as other programs would, and begins later at each machine.
func (n namespace) staggerCaches() {
	var lookups sync.WaitGroup
	n.Cleanup(lookups.Wait)
	for i, machine := range n.machines {
		if i > 0 {
			time.Sleep(cacheTTL / time.Duration(len(n.machines)))
		}
		cache := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, fmt.Sprintf("10.200.0.2%d:53", machine))
		}}
		lookups.Go(func() {
			for n.Context().Err() == nil {
				for _, pod := range threePods {
					_, _ = cache.LookupHost(n.Context(), n.host(pod)+".") // a missing name is cached too
				}
				time.Sleep(time.Second)
			}
		})
	}
}

var threePods = []string{"doozer-0", "doozer-1", "doozer-2"}

func (n namespace) host(pod string) string { return pod + ".doozer." + n.name + ".svc.cluster.local" }

func (n namespace) logPods() {
	out, err := n.try(`kubectl get pods,pvc -o wide
		kubectl get events --field-selector type=Warning | tail -n 20
		for pod in $(kubectl get pods -l 'app' -o name) job/doozer-restore; do
			kubectl logs --all-containers --prefix --tail 25 $pod 2>&1 || true
		done`)
	n.Log(out, err)
}

// section is like the function section, and also replaces the namespace "default".
func (n namespace) section(heading string, oldNew ...string) []block {
	n.Helper()
	return section(n.T, heading, append(oldNew, ".default.", "."+n.name+".")...)
}

// follow enters all code blocks under a heading.
func (n namespace) follow(heading string) {
	n.Helper()
	n.enter(n.section(heading)...)
}

// inPod runs doozer as an administrator.
const inPod = "kubectl exec doozer-0 -- doozer -a /nodes/doozer-0.node "

// step runs a subtest. If that ends early, so does the test, because later steps depend on it.
func (n namespace) step(name string, f func(namespace)) {
	unfinished := false
	n.Run(name, func(t *testing.T) {
		unfinished = true
		sub := n
		sub.T = t
		f(sub)
		unfinished = false
	})
	if unfinished {
		n.FailNow()
	}
}

// replacePods calls f, and waits until each of the pods has a successor that is ready.
func (n namespace) replacePods(f func(), pods ...string) {
	n.Helper()
	list := strings.Join(pods, " ")
	old := strings.Fields(n.run("kubectl get pods %s -o jsonpath='{..metadata.uid}'", list))
	f()
	n.retry(func() error {
		now, err := n.try("kubectl get pods %s -o jsonpath='{..metadata.uid}'", list)
		if slices.ContainsFunc(old, func(uid string) bool { return strings.Contains(now, uid) }) {
			return fmt.Errorf("not all of %s were replaced", list)
		}
		return err
	})
	n.run("kubectl wait --for condition=Ready pods %s --timeout 10m", list)
}

var podName = regexp.MustCompile(`doozer-\d`)

// checkVoters checks that the voters are the pods, and that none of them has crashed.
func (n namespace) checkVoters() {
	n.Helper()
	verdict := n.run(inPod + "cluster ready --wait 5m")
	_, list, _ := strings.Cut(verdict, "you may stop any one of ")
	list, _, _ = strings.Cut(list, "\n")
	var want []string
	for _, voter := range slices.Sorted(slices.Values(podName.FindAllString(list, -1))) {
		want = append(want, voter+"=0")
	}
	got := n.run("kubectl get pods -l app=doozer -o jsonpath='{range .items[*]}{.metadata.name}={..restartCount} {end}'")
	if got != strings.Join(want, " ") {
		n.Errorf("the pods and their restarts are %s, want %s: %s", got, want, verdict)
	}
}
