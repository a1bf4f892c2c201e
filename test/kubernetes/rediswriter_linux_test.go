package kubernetes

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// inRedis is the format of a command in the Redis container of a pod.
const inRedis = "kubectl exec %s -c redis -- "

// startRedisWriter starts the program in the directory rediswriter, on the namespace's first machine.
func (n namespace) startRedisWriter() {
	n.run(`kubectl create -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: %[1]s}
spec:
  nodeName: n%[2]d
  securityContext: {runAsUser: 65532, runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: writer
      image: registry.example.com/redis:8.8
      command: [writer]
      envFrom: [{secretRef: {name: doozer-redis-auth}}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
END
		kubectl wait --for condition=Ready pod/%[1]s --timeout 10m`, n.writer, n.machines[0])
}

func (n namespace) redisMaster() string {
	return n.run(inPod + "redis status -g cache -o json | jq -r .master")
}

// awaitReplicas waits for a master that accepts writes, and has exactly so many replicas.
func (n namespace) awaitReplicas(want int) {
	const count = `[.nodes[] | select(.alive and .link == "up")] | length`
	n.await(fmt.Sprint(want), inPod+"redis status -g cache -o json | jq '%s'", count)
}

// moveRedisMaster makes the pod on a machine the master, and returns its name.
func (n namespace) moveRedisMaster(machine string) string {
	pod := n.run("kubectl get pods -l app=doozer-redis --field-selector spec.nodeName=%s -o jsonpath='{..metadata.name}'", machine)
	if n.redisMaster() != pod {
		n.run(inPod+"redis switch -g cache --to %s", pod)
		n.awaitReplicas(2)
	}
	return pod
}

// awaitJob waits until the writer has added another job. It returns the events up to that job.
func (n namespace) awaitJob() (events []event) {
	began := time.Now()
	n.retry(func() error {
		events = n.events()
		if last := len(events) - 1; last < 0 || events[last].kind != "wrote" || events[last].time.Before(began) {
			return errors.New("the writer adds no jobs")
		}
		return nil
	})
	return events
}

// missingJobs calls f, and returns the acknowledged jobs that the master has lost since.
func (n namespace) missingJobs(f func(namespace)) (lost []event) {
	n.awaitReplicas(2)
	before := n.awaitJob()
	f(n)
	all := n.awaitJob()

	stored := map[string]bool{}
	for job := range strings.FieldsSeq(n.run(inRedis+"redis-cli LRANGE jobs 0 -1", n.redisMaster())) {
		stored[job] = true
	}
	for _, job := range only(all, "wrote") {
		if !stored[job.detail] && !n.undone[job.detail] {
			n.undone[job.detail] = true
			lost = append(lost, job)
		}
	}
	during := all[len(before)-1:]
	jobs := only(during, "wrote")
	var pause time.Duration
	for i, job := range jobs[1:] {
		pause = max(pause, job.time.Sub(jobs[i].time))
	}
	n.Logf("%s: %d jobs added, %d lost, %d attempts failed; longest pause %.2f s",
		n.Name(), len(jobs)-1, len(lost), len(only(during, "failed")), pause.Seconds())
	return lost
}

// orderlyStep runs a step that must neither lose a job, nor report a loss.
func (n namespace) orderlyStep(name string, f func(namespace)) {
	n.step(name, func(n namespace) {
		if lost := n.missingJobs(f); len(lost) > 0 {
			n.Errorf("the master lacks %d jobs, first %v", len(lost), lost[0])
		}
		if n.run(inPod+"redis history -g cache -o json | jq 'select(.lost)'") != "" {
			n.Errorf("the history reports a loss:\n%s", n.run(inPod+"redis history -g cache"))
		}
	})
}

// crashStep runs a step that may lose the last jobs, but none from before the step.
func (n namespace) crashStep(name string, f func(namespace)) {
	n.step(name, func(n namespace) {
		began := time.Now()
		if lost := n.missingJobs(f); len(lost) > 0 && lost[0].time.Before(began) {
			n.Errorf("the master lacks the old job %v", lost[0])
		}
	})
}
