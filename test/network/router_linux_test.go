package network

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/nameserver"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// isolatedEnv is set in the process that has its own namespaces.
const isolatedEnv = "DOOZER_TEST_ISOLATED"

func TestMain(m *testing.M) {
	defer programs.Remove()
	m.Run()
}

// isolate reports whether this process has its own namespaces. If not, it runs the test in
// such a process, and the caller must return.
func isolate(t *testing.T) bool {
	need.Tier(t, need.Long)
	if os.Getenv(isolatedEnv) != "" {
		return true
	}
	for _, name := range []string{"unshare", "nsenter", "ip", "tc", "nft"} {
		need.Program(t, name)
	}
	args := []string{"--net", "--pid", "--mount-proc", "--kill-child"}
	if os.Getuid() != 0 {
		args = append(args, "--map-root-user")
	}
	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	cmd := exec.Command("unshare", append(args, os.Args[0], "-test.run="+only, "-test.v", "-test.timeout=10m")...)
	cmd.Env = append(os.Environ(), isolatedEnv+"=1", "DOOZER_TEST_BIN="+programs.Doozerd(t), "DOOZER_TEST_CLIENT="+programs.Doozer(t))
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		t.Fatalf("the test in its own namespaces: %v", err)
	}
	return false
}

// host is a machine, with its own subnet. Nodes run on the hosts 1, 2 and 3.
type host int

// here is the host of the test itself.
const here host = 9

func (h host) subnet() string { return fmt.Sprintf("10.77.%d.0/24", h) }
func (h host) ip() string     { return fmt.Sprintf("10.77.%d.2", h) }
func (h host) name() string   { return fmt.Sprintf("n%d.doozer.test", h) }

// nameServers are addresses of the test's host.
var nameServers = [2]string{"10.77.9.53", "10.77.9.54"}

// router connects the hosts. Only the test's goroutine uses it.
type router struct {
	t *testing.T
	// generation marks the connections that the firewall knows.
	generation int
}

const routerScript = `mount -t tmpfs tmpfs /run
	printf 'nameserver %s\n' "$@" >/run/nameservers
	mount --bind /run/nameservers /etc/resolv.conf
	ip netns attach h9 $$
	ip netns add router
	ip netns exec router sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
	ip netns exec router nft 'add table test
		add chain test faults { type filter hook forward priority 0; }
		add chain test queues { type filter hook forward priority 1; }'`

// hostScript takes a host and an MTU. Without gso_max_segs, the router would see and drop
// whole bursts instead of packets.
const hostScript = `[ -e /run/netns/h$1 ] || ip netns add h$1
	ip -n router link add r$1 up mtu $2 type veth peer name eth0 mtu $2 netns h$1
	ip -n router address add 10.77.$1.1/24 dev r$1
	ip -n h$1 link set lo up
	ip -n h$1 link set eth0 up gso_max_segs 1
	ip -n h$1 address add 10.77.$1.2/24 dev eth0
	ip -n h$1 route add 10.77.0.0/16 via 10.77.$1.1`

func startRouter(t *testing.T, mtu int, hosts []host) *router {
	r := &router{t: t}
	r.shell(routerScript, nameServers[0], nameServers[1])
	zone := map[string][]netip.Addr{}
	for _, h := range append([]host{here}, hosts...) {
		r.shell(hostScript, h, mtu)
		zone[h.name()+"."] = []netip.Addr{netip.MustParseAddr(h.ip())}
	}
	for _, ip := range nameServers {
		r.shell("ip address add $1/24 dev eth0", ip)
		nameserver.Start(t, ip+":53", func(name string) nameserver.Records { return nameserver.Records{Addrs: zone[name]} })
	}
	return r
}

func (r *router) shell(script string, args ...any) {
	r.t.Helper()
	cmd := exec.Command("sh", "-ec", script, "sh")
	for _, arg := range args {
		cmd.Args = append(cmd.Args, fmt.Sprint(arg))
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%s %v: %v\n%s", script, args, err, out)
	}
}

// rule adds an nftables rule to a chain, for the packets from one host to another.
func (r *router) rule(chain string, from, to host, format string, args ...any) {
	r.t.Helper()
	r.shell(`ip netns exec router nft "add rule test $1 ip saddr $2 ip daddr $3 $4"`, chain, from.subnet(), to.subnet(), fmt.Sprintf(format, args...))
}

// lose drops a share of the packets in one direction.
func (r *router) lose(from, to host, percent int) {
	r.rule("faults", from, to, "numgen random mod 100 < %d drop", percent)
}

func (r *router) cut(a, b host) {
	r.rule("faults", a, b, "drop")
	r.rule("faults", b, a, "drop")
}

// blackHole drops the packets of over size bytes, and sends no ICMP error.
func (r *router) blackHole(a, b host, size int) {
	r.rule("faults", a, b, "ip length > %d drop", size)
	r.rule("faults", b, a, "ip length > %d drop", size)
}

// flap cuts a link for 4 s and heals it for 3 s, until done returns true. It reports whether
// that happened within the given number of rounds.
func (r *router) flap(a, b host, rounds int, done func() bool) bool {
	for range rounds {
		r.cut(a, b)
		time.Sleep(4 * time.Second)
		r.heal()
		time.Sleep(3 * time.Second)
		if done() {
			return true
		}
	}
	return false
}

// forget makes the router drop the packets of all TCP connections that are open now, as a
// firewall does after a restart. It replaces all other faults.
func (r *router) forget() {
	r.generation++
	r.shell(`ip netns exec router nft "flush chain test faults
		add rule test faults tcp flags syn ct mark set $1
		add rule test faults ip protocol tcp ct mark != $1 drop"`, r.generation)
}

// forgetIdle is like forget. From then on, the router also forgets each connection that has
// carried no packet for the given time.
func (r *router) forgetIdle(after time.Duration) {
	r.forget()
	r.shell(`ip netns exec router sh -c "echo $1 >/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established"`, after.Seconds())
}

// heal ends all faults, except those of thin and silence.
func (r *router) heal() { r.shell("ip netns exec router nft flush chain test faults") }

// thin limits the rate in one direction. Packets beyond a queue of 64 KB are dropped.
func (r *router) thin(from, to host, rate string) {
	r.shell(`tc -n router qdisc show dev r$2 | grep -q htb || tc -n router qdisc add dev r$2 root handle 1: htb
		tc -n router class add dev r$2 parent 1: classid 1:$1 htb rate $3 quantum 1514
		tc -n router qdisc add dev r$2 parent 1:$1 bfifo limit 64000`, from, to, rate)
	r.rule("queues", from, to, "meta priority set 1:%d", from)
}

// silence makes a name server drop all questions, from nodes and clients alike.
func (r *router) silence(nameServer string) {
	r.shell(`nft "add table test
		add chain test names { type filter hook input priority 0; }
		add rule test names ip daddr $1 drop"`, nameServer)
}
