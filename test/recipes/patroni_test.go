package recipes

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// patroniTTL is the shortest TTL that Patroni accepts. Faults last longer, so that a lease
// that is not renewed would expire.
const (
	patroniTTL  = 20 * time.Second
	faultLength = patroniTTL + 5*time.Second
)

// memberConfig has the settings that don't concern doozer.
const memberConfig = `
name: %[1]s
restapi: {listen: "%[2]s", connect_address: "%[2]s"}
bootstrap:
  dcs: {ttl: %.0[5]f, loop_wait: 2, retry_timeout: 9, postgresql: {use_pg_rewind: true}}
  initdb: [data-checksums, no-sync]
  pg_hba: [host all all 127.0.0.0/8 trust, host replication all 127.0.0.0/8 trust]
postgresql:
  listen: "%[3]s"
  connect_address: "%[3]s"
  data_dir: %[6]s/%[1]s
  bin_dir: %[4]s
  pgpass: %[6]s/%[1]s.pgpass
  parameters: {unix_socket_directories: "", shared_buffers: 16MB}
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
`

// database is a PostgreSQL server with its Patroni.
type database struct {
	*stage
	name, addr string
}

// newDatabase writes the configuration of a member. config is the part from the page.
func (s *stage) newDatabase(name, config string) *database {
	s.t.Helper()
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(bins) == 0 {
		s.t.Fatal("Debian's package postgresql is not installed")
	}
	d := &database{s, name, loopback.Addr(s.t)}
	s.write("db/"+name+".yml", config+fmt.Sprintf(memberConfig, name, loopback.Addr(s.t), d.addr, bins[len(bins)-1], patroniTTL.Seconds(), s.dir+"/db"))
	return d
}

// boot starts Patroni. PostgreSQL refuses to run as root.
func (d *database) boot() {
	d.t.Helper()
	user := ""
	if os.Getuid() == 0 {
		d.run("chmod a+x . .. && chown -R postgres db etc/patroni")
		user = "setpriv --reuid postgres --regid postgres --init-groups --pdeathsig keep "
	}
	d.start(fmt.Sprintf("bash -c 'echo $$ >%s.pid; cd db; exec %spatroni %[1]s.yml'", d.name, user))
}

// query returns a function that runs SQL.
func (d *database) query(sql string) func() string {
	host, port, _ := net.SplitHostPort(d.addr)
	return d.output(fmt.Sprintf("psql -At -h %s -p %s -U postgres -c %q", host, port, sql))
}

// leads waits until d accepts a row and the replica has it.
func (d *database) leads(row string, replica *database) {
	d.t.Helper()
	d.until("INSERT 0 1", d.query("create table if not exists steps (name text); insert into steps values ('"+row+"')"))
	d.until(row, replica.query("select name from steps where pg_is_in_recovery()"))
}

// TestEtcdPatroni runs two databases. One has a client certificate, and the other a token.
func TestEtcdPatroni(t *testing.T) {
	s := newEtcdStage(t, "patroni", "psql")
	s.useAdmin()
	r := s.open("Patroni")
	s.runAll(r.commands[:2])
	config := s.read("etc/patroni/config.yml")()
	s.run("doozer access add patroni --token --out token")
	login := fmt.Sprintf("  username: patroni\n  password: %q\n", strings.TrimSpace(s.read("token")()))
	a := s.newDatabase("a", config)
	b := s.newDatabase("b", regexp.MustCompile(`  cert: .*\n  key: .*\n`).ReplaceAllLiteralString(config, login))
	a.boot()
	s.until("primary", a.query("select 'primary' where not pg_is_in_recovery()"))
	b.boot()
	a.leads("started", b)

	t.Log("kill -9 of the primary")
	s.run("kill -9 $(cat a.pid) $(head -1 db/a/postmaster.pid)")
	s.until("INSERT 0 1", b.query("insert into steps values ('promoted')"))
	a.boot()
	b.leads("rejoined", a)
	s.expect(r.commands[2], "has expired")

	t.Log("switchover")
	s.until("Successfully switched over", s.output("patronictl -c db/b.yml switchover --master b --candidate a --force"))
	a.leads("switched", b)

	// The leader key and the leases must survive the following faults.
	leases := s.output("etcdctl get /service/db/leader -w fields | grep -E 'CreateRevision|Lease'; etcdctl lease list | sort")
	started := a.query("select pg_postmaster_start_time()")
	wantLeases := leases()
	wantStarted := started()
	if !strings.Contains(wantLeases, "found 2 leases") || !strings.Contains(wantLeases, "CreateRevision") {
		t.Fatal(wantLeases)
	}
	leader := s.cluster.Leader()
	for _, n := range slices.Concat([]*testbed.Node{leader}, s.cluster.Others(leader)) { // Patroni uses any of them
		t.Log("node", n.Name, "hangs")
		n.Pause()
		time.Sleep(faultLength)
		n.Resume()
		a.leads("hung-"+n.Name, b)
		s.until(wantLeases, leases)
		if got := started(); got != wantStarted {
			t.Fatalf("the primary was restarted at %s", got)
		}
	}

	t.Log("all nodes are down")
	for _, n := range s.cluster.Nodes() {
		n.Kill()
	}
	time.Sleep(faultLength)
	s.until("replica", a.query("select 'replica' where pg_is_in_recovery()")) // it can't know whether it still leads
	for _, n := range s.cluster.Nodes() {
		n.Start()
	}
	a.leads("resumed", b)
	s.until(wantLeases, leases)

	t.Log("a restore of a backup in which the other database leads")
	s.run("doozer backup store.backup")
	s.until("Successfully switched over", s.output("patronictl -c db/b.yml switchover --master a --candidate b --force"))
	b.leads("after-backup", a)
	s.restore("store.backup")
	s.until("found 2 leases", leases)
	s.until("/leader\n", s.output("etcdctl get /service/db/leader"))
	primary, replica := b, a
	if s.run("etcdctl get /service/db/leader --print-value-only") == "a\n" {
		t.Log("b has stepped down during the restore")
		primary, replica = a, b
	}
	primary.leads("restored", replica)
	s.until("after-backup", primary.query("select name from steps"))
}

// restore destroys the cluster, restores its first node from a backup, and lets the others join.
func (s *stage) restore(backup string) {
	s.t.Helper()
	for _, n := range s.cluster.Nodes() {
		n.Kill()
		n.Wipe()
	}
	s.run(fmt.Sprintf("doozerd restore --from %s --name %s --data-dir %s", backup, s.node.Name, s.node.DataDir()))
	s.node.Restart()
	for _, n := range s.cluster.Others(s.node) {
		n.JoinAgain(s.node)
		n.Restart()
	}
}
