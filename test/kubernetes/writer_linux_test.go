package kubernetes

import (
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

const writerImage = "registry.example.com/writer:1"

// keyFile is the target of a client that finds the nodes in its key file.
const keyFile = "/etc/doozer/key"

// startWriter starts the program in the directory writer, on the namespace's first machine.
func (n namespace) startWriter(target string) {
	n.run(inPod + `access add writer --write '/load/**' --lock writer --new-key | ./save-secret writer key=-`)
	n.run(`kubectl create -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: writer}
spec:
  nodeName: n%d
  restartPolicy: Never
  securityContext: {runAsUser: 65532, runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: writer
      image: %s
      command: [/writer]
      env: [{name: DOOZER_URI, value: %q}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: key, mountPath: /etc/doozer}]
  volumes: [{name: key, secret: {secretName: writer, defaultMode: 0400}}]
END`, n.machines[0], writerImage, target)
	n.run("kubectl wait --for condition=Ready pod/writer --timeout 10m")
	n.awaitWriter()
}

// event is a line of the writer's output.
type event struct {
	time         time.Time
	kind, detail string
}

// events returns the writer's events since its start.
func (n namespace) events() (events []event) {
	n.Helper()
	return parseEvents(n.run("kubectl logs %s", n.writer))
}

func parseEvents(log string) (events []event) {
	for line := range strings.Lines(log) {
		fields := strings.SplitN(strings.TrimSpace(line), " ", 3)
		ms, err := strconv.ParseInt(fields[0], 10, 64)
		if err == nil && len(fields) == 3 { // other lines continue an error, or are the client's log
			events = append(events, event{time.UnixMilli(ms), fields[1], fields[2]})
		}
	}
	return events
}

// only returns the events of some kinds.
func only(events []event, kinds ...string) []event {
	return slices.DeleteFunc(slices.Clone(events), func(e event) bool { return !slices.Contains(kinds, e.kind) })
}

// awaitWriter waits until the writer has written again, and holds its lock. It returns all events.
func (n namespace) awaitWriter() (events []event) {
	n.Helper()
	began := time.Now()
	n.retry(func() error {
		events = n.events()
		writes := only(events, "wrote")
		if len(writes) == 0 || writes[len(writes)-1].time.Before(began) {
			return errors.New("the writer does not write")
		}
		locks := only(events, "locked", "lost")
		if len(locks) == 0 || locks[len(locks)-1].kind == "lost" {
			return errors.New("the writer does not hold its lock")
		}
		return nil
	})
	return events
}

// observe calls f, and checks that the cluster is then healthy and has lost no write. It returns
// the writer's failed writes and lost locks during that time.
func (n namespace) observe(f func(namespace)) (trouble []event) {
	before := n.awaitWriter()
	f(n)
	n.checkVoters()
	all := n.awaitWriter()
	n.checkFiles(only(all, "wrote"))

	during := all[len(before):]
	writes := only(all, "wrote")[len(only(before, "wrote"))-1:] // from the last one before f
	var pause time.Duration
	for i, w := range writes[1:] {
		pause = max(pause, w.time.Sub(writes[i].time))
	}
	n.Logf("%s: %d writes succeeded, %d failed; longest pause %.1f s; lock lost: %t",
		n.Name(), len(writes)-1, len(only(during, "failed")), pause.Seconds(), len(only(during, "lost")) > 0)
	return only(during, "failed", "lost")
}

// missing returns the writes whose files the store lacks.
//
// kubectl exec may cut off the output and still exit with 0 (kubernetes/kubernetes#124571). So the
// exit status of stat must confirm that the last of these files is missing.
func (n namespace) missing(writes []event) (lacked []event) {
	n.retry(func() error {
		stored := map[string]bool{}
		for name := range strings.FieldsSeq(n.run(inPod + "ls /load")) {
			stored[path.Join("/load", name)] = true
		}
		lacked = slices.DeleteFunc(slices.Clone(writes), func(w event) bool { return stored[w.detail] })
		if len(lacked) == 0 {
			return nil
		}
		last := slices.MaxFunc(lacked, func(a, b event) int { return strings.Compare(a.detail, b.detail) })
		if _, err := n.try(inPod+"stat %s", last.detail); err == nil {
			return errors.New("ls omits " + last.detail + ", which exists")
		}
		return nil
	})
	return lacked
}

// checkFiles checks that the store has the files of writes that were acknowledged before the call.
func (n namespace) checkFiles(writes []event) {
	for _, w := range n.missing(writes) {
		if !n.undone[w.detail] {
			n.Fatalf("the store lacks %s, which it acknowledged at %v", w.detail, w.time)
		}
	}
}

// withoutOutage runs a step that must fail no write, and cost no lock.
func (n namespace) withoutOutage(name string, f func(namespace)) {
	n.step(name, func(n namespace) {
		for _, e := range n.observe(f) {
			n.Errorf("%s: the writer reports: %s: %s", e.time.Format(time.TimeOnly), e.kind, e.detail)
		}
	})
}

// withOutage runs a step for which the page announces an outage.
func (n namespace) withOutage(name string, f func(namespace)) {
	n.step(name, func(n namespace) { n.observe(f) })
}
