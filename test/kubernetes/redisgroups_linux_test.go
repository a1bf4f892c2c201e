package kubernetes

import "strings"

// testRedisGroups adds a second group, and then removes a server from the first.
func testRedisGroups(n namespace) {
	n.installRedis()
	n.startRedisWriter()
	n.orderlyStep("second group", addRedisGroup)
	n.orderlyStep("fewer replicas", func(n namespace) {
		n.moveRedisMaster(n.run("kubectl get pod doozer-redis-2 -o jsonpath='{.spec.nodeName}'"))
		steps := n.redisSection("Fewer replicas")
		n.edit("redis/kustomization.yaml", steps[0])
		n.enter(steps[1])
		n.awaitReplicas(1)
	})
	n.step("without doozer", func(n namespace) {
		n.run("kubectl delete statefulset doozer --cascade=foreground")
		// At 25 ms or more for each, these jobs outlast the agents' sessions.
		want := len(only(n.events(), "wrote")) + 1000
		n.await("", "[ $(kubectl logs writer | grep -c wrote) -ge %d ]", want)
	})
}

func addRedisGroup(n namespace) {
	names := []string{"cache", "jobs", "-k redis", "-k jobs", "doozer-redis", "doozer-jobs"}
	n.enter(n.redisSection("A second group")...)
	n.enter(n.redisSection("Start a group", names...)...)
	n.enter(n.redisSection("Connect clients", names...)...)
	for _, app := range []string{"doozer-redis", "doozer-jobs"} {
		pods := n.run("kubectl get endpointslices -l kubernetes.io/service-name=%s-sentinel -o jsonpath='{..targetRef.name}'", app)
		if len(strings.Fields(pods)) != 3 || strings.Count(pods, app) != 3 {
			n.Errorf("the Service of %s has the pods %s", app, pods)
		}
	}
	n.await("WRONGPASS", inRedis+"redis-cli -h doozer-jobs-0.doozer-jobs PING 2>&1", redisPods[0])
}

// testRedisLoss deletes the namespace, and brings the group back with its data.
func testRedisLoss(n namespace) {
	push := func(n namespace, job, want string) {
		n.awaitReplicas(2)
		n.await("", inRedis+"redis-cli -e RPUSH jobs %s", n.redisMaster(), job)
		for _, pod := range redisPods {
			n.await("["+want+"]", "echo [$("+inRedis+"redis-cli LRANGE jobs 0 -1)]", pod)
		}
	}
	n.step("back up", func(n namespace) {
		n.installRedis()
		push(n, "saved", "saved")
		n.enter(n.redisSection("Back up the data")...)
		n.follow("Back up")
	})
	n.step("empty group", func(n namespace) {
		n.recreate()
		n.write("../doozer-keys/rclone.conf", "[unused]\n") // the store comes from a file
		n.follow("After the loss of Kubernetes")
		restore := n.section("Restore")
		n.enter(restore[0], restore[1], restore[4], n.redisSection("Start a group")[1])
		n.enter(n.redisSection("After the loss of Kubernetes")...)
		push(n, "early", "early")
	})
	n.step("bad files", func(n namespace) {
		n.run(": >empty.rdb; head -c 60 ~/cache-backups/*.rdb >short.rdb")
		for file, want := range map[string]string{"empty.rdb": "is empty", "short.rdb": "server has exited"} {
			if _, err := n.try("redis/import-rdb %s", file); err == nil || !strings.Contains(err.Error(), want) {
				n.Errorf("import of %s: %v, want an error with %q", file, err, want)
			}
		}
		push(n, "later", "early later")
	})
	n.step("import", func(n namespace) {
		master := n.redisMaster()
		// The first attempt is killed while the master copies the temporary server.
		n.run(`sed 's/^await master_link.*/kill -9 $$/' redis/import-rdb >killed; ! bash killed ~/cache-backups/*.rdb &>/dev/null`)
		n.await("slave", inRedis+"redis-cli ROLE", master)
		n.enter(n.redisSection("Restore the data")...)
		push(n, "new", "saved new")
		n.replacePods(func() { n.run("kubectl delete pod %s", master) }, master)
		push(n, "last", "saved new last")
		n.enter(n.redisSection("Connect clients")...)
	})
}
