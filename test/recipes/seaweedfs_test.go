package recipes

import (
	"fmt"
	"net"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// TestEtcdSeaweedFS fills a folder, lists it and deletes it. SeaweedFS pages through its keys,
// and deletes them in one request.
func TestEtcdSeaweedFS(t *testing.T) {
	const files = 10_000
	s := newEtcdStage(t, "weed", "curl", "jq")
	s.useAdmin()
	s.page = etcdExamples
	s.runAll(s.open("SeaweedFS").commands)

	addr := loopback.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	server := "weed -config_dir etc/seaweedfs -logtostderr server -dir var/lib -master.telemetry=false -master.peers none" +
		" -filer -filer.saveToFilerLimit 100 -filer.localSocket filer.sock -volume.preStopSeconds 0" +
		" -ip " + host + " -filer.port " + port
	for _, flag := range []string{"filer.port.grpc", "master.port", "master.port.grpc", "volume.port", "volume.port.grpc"} {
		_, port, _ := net.SplitHostPort(loopback.Addr(t))
		server += " -" + flag + " " + port
	}
	s.start(server)
	loopback.Await(t, addr)

	curl := "curl --no-progress-meter --fail --noproxy '*' -H 'Content-Type: text/plain' http://" + addr
	s.run(curl + "/large2/kept -X PUT -d contents")
	s.run(fmt.Sprintf("%s'/large/[1-%d]' -X PUT -d contents --parallel --parallel-immediate --fail-early >/dev/null", curl, files))
	count := "etcdctl get --prefix /seaweedfs//large --limit 1 -w fields | grep Count"
	s.expect(count, fmt.Sprintf(": %d\n", files+1))
	list := fmt.Sprintf("%s'/large/?limit=%d' -H 'Accept: application/json'", curl, 2*files)
	s.expect(list+" | jq '.Entries | length'", fmt.Sprintln(files))

	s.run(curl + "'/large?recursive=true' -X DELETE")
	s.expect(count, ": 1\n")
	s.expect(curl+"/large2/kept", "contents")
}
