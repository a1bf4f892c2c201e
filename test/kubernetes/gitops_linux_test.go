package kubernetes

import "strings"

// gitOpsSync stands in for one sync of Argo CD or Flux.
const gitOpsSync = "kubectl apply -k ."

func (n namespace) listFounded() { n.enter(n.section("Start the nodes")[1]) }

// testGitOps lists founded.yaml too early, then forgets it, and syncs during a restore.
func testGitOps(n namespace) {
	blocks := n.section("Start the nodes")
	n.step("too early", func(n namespace) {
		shipped := n.read("kustomization.yaml")
		n.listFounded()
		n.enter(n.section("Start the nodes", " && kubectl rollout status statefulset doozer", "")[0])
		for _, pod := range threePods {
			n.await("founded.yaml was listed too early", "kubectl logs %s", pod)
		}
		n.write("kustomization.yaml", shipped)
		n.replacePods(func() { n.run("kubectl delete -f founded.yaml; kubectl delete pods -l app=doozer") }, threePods...)
	})
	n.step("forgotten", func(n namespace) {
		n.run("kubectl apply -f founded.yaml") // not enough: a new Kubernetes cluster would lack it
		if out := n.run("%s", blocks[2].script); !strings.HasSuffix(out, "founded.yaml is missing") {
			n.Errorf("the first check prints:\n%s", out)
		}
		n.enter(blocks[1:]...)
		n.follow("Start the archiver")
		n.startWriter(keyFile)
	})
	n.withoutOutage("syncs", checkSyncs)
	n.withoutOutage("Secrets", repeatSecrets)
	n.withOutage("two lost volumes", loseTwoVolumes)
}

// checkSyncs checks that syncs change no StatefulSet.
func checkSyncs(n namespace) {
	const generations = "kubectl get statefulsets -o jsonpath='{..metadata.generation}'"
	before := n.run(generations)
	for range 3 {
		n.run(gitOpsSync)
	}
	if after := n.run(generations); after != before {
		n.Errorf("the syncs have raised the generations from %s to %s", before, after)
	}
}

// repeatSecrets checks that neither a repeated nor a failed command spoils a Secret.
func repeatSecrets(n namespace) {
	n.follow("Start the archiver")
	for script, want := range map[string]string{
		n.section("Start the archiver", "doozer-0", "doozer-9")[0].script: "not found",
		": | ./save-secret empty key=-":                                   "standard input is empty",
		"./save-secret --replace doozer-archive ~/nowhere/*.node":         "not a file",
		"./save-secret --replace doozer-archive":                          "usage",
		"echo other | ./save-secret doozer-archive key=-":                 "already exists",
	} {
		if _, err := n.try("%s", script); err == nil || !strings.Contains(err.Error(), want) {
			n.Errorf("%s: %v, want an error with %q", script, err, want)
		}
	}
	n.run(`umask 077
		kubectl get secret doozer-archive -o jsonpath='{.data.key}' | base64 -d >archive.key
		doozer -a archive.key ls /load
		! kubectl get secret empty`)
}

// loseTwoVolumes restores the backup of the survivor. A sync makes the first job fail.
func loseTwoVolumes(n namespace) {
	saved := len(n.events())
	n.run(inPod + "set /app/color green")
	n.await("green", "kubectl exec doozer-2 -- doozer -a 'doozer:?ca=127.0.0.1:8046&stay=named&key=/nodes/doozer-2.node' get --local /app/color")
	n.run("kubectl delete pvc/data-doozer-{0,1} pod/doozer-{0,1}")
	n.await("it has no leader", "kubectl logs doozer-0")
	n.enter(n.section("Lost volumes and dead machines")[2])

	blocks := n.section("Restore", "store.backup", "last.backup")
	n.enter(blocks[0])
	n.run(gitOpsSync)
	n.await("found no store to join", "kubectl logs doozer-0")
	n.run("kubectl apply -k restore")
	n.await("in use by another process", "kubectl logs job/doozer-restore")
	n.restore(blocks[1], saved, "green")
}

// testFromPrevious begins with the manifests and the programs of 0.10.0.
func testFromPrevious(n namespace) {
	n.step("start 0.10.0", func(n namespace) {
		n.run("cp -r %q/packaging/kubernetes ~/old", *oldSource)
		n.edit("../old/image/kustomization.yaml", n.section("Build the image", "v1", "0.10.0")[1])
		n.enter(n.section("Start the nodes", gitOpsSync, "kubectl apply -k ~/old")[0])
		n.run("kubectl apply -f ~/old/founded.yaml")
		n.follow("Start the archiver")
		n.startWriter(keyFile)
	})
	n.withoutOutage("upgrade", func(n namespace) {
		n.listFounded()
		n.replacePods(func() { n.follow("Upgrade") }, "doozer-0", "doozer-1", "doozer-2", "doozer-archive-0")
		n.enter(n.section("Start the nodes")[2])
		n.awaitArchive(n.run(inPod + "rev"))
	})
}
