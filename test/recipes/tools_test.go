package recipes

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

func TestCoreDNS(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "coredns")
	s := newStage(t)
	addr := loopback.Addr(t)
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	r := s.open("CoreDNS", "internal:53 {\n", "internal:"+port+" {\n    bind "+host+"\n")
	_, stop := s.join()
	s.run(r.commands[0])
	s.start(r.commands[1])
	s.until("web.internal", s.read("etc/coredns/hosts"))
	s.start("coredns -conf etc/coredns/Corefile")
	loopback.Await(t, addr)
	lookup := s.lookup(addr, "web.internal")
	s.until(host, lookup)
	leave := s.start("doozer registry join web 127.9.9.9:80 -- sleep infinity")
	s.until("127.9.9.9", lookup)
	stop()
	s.removeLast(leave)
	s.until("127.9.9.9", s.read("etc/coredns/hosts"))
	s.until("127.9.9.9", lookup)
}

// lookup returns a function that asks the DNS server at addr for the addresses of name.
func (s *stage) lookup(addr, name string) func() string {
	dns := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}}
	return func() string {
		addrs, err := dns.LookupHost(s.t.Context(), name)
		if err != nil {
			return err.Error()
		}
		return strings.Join(addrs, " ")
	}
}

// TestTerraform changes a resource that needs no provider, twice. The second run must
// find the state of the first one. After a revert, it must make the same change again.
func TestTerraform(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "terraform")
	s := newStage(t)
	s.setup += "export CHECKPOINT_DISABLE=1\n" // disables the search for updates
	r := s.open("Terraform")
	s.write("data.tf", "resource \"terraform_data\" \"x\" {\n  input = \"one\"\n}\n")
	s.run(r.commands[0])
	apply := r.commands[1] + " -auto-approve -no-color"
	if out := s.run(apply); !strings.Contains(out, "1 added, 0 changed, 0 destroyed") {
		t.Error(out)
	}
	first := strings.TrimSpace(s.run("doozer rev"))
	s.write("data.tf", "resource \"terraform_data\" \"x\" {\n  input = \"two\"\n}\n")
	change := func() {
		t.Helper()
		if out := s.run(apply); !strings.Contains(out, "0 added, 1 changed, 0 destroyed") {
			t.Error(out)
		}
	}
	change()
	if out := s.run(r.commands[2]); strings.Count(out, "/terraform/prod") != 2 {
		t.Error(out)
	}
	s.run(strings.Replace(r.commands[3], "812", first, 1))
	change()
}

func TestAnsible(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "ansible-playbook")
	s := newStage(t)
	s.setup += "export ANSIBLE_REMOTE_TEMP=$PWD/ansible\n" // by default it is in the home directory
	addr, _ := s.join()
	host, _, _ := net.SplitHostPort(addr)
	r := s.open("Ansible")
	s.until(addr, s.registered)
	s.write("site.yml", `
- hosts: web
  connection: local
  gather_facts: false
  tasks:
    - copy: {content: "{{inventory_hostname}}", dest: deployed}
`)
	s.run(r.commands[0])
	s.run(r.commands[1])
	if got := s.read("deployed")(); got != host {
		t.Errorf("deployed to %q, want %q", got, host)
	}
}
