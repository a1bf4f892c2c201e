package recipes

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// vaultConfig has the settings that don't concern doozer. Without a telemetry block, Vault
// sends none.
const vaultConfig = `
disable_mlock = true
api_addr      = "http://%[1]s"
cluster_addr  = "https://%[2]s"
listener "tcp" {
  address         = "%[1]s"
  cluster_address = "%[2]s"
  tls_disable     = true
}
`

// vault is a Vault server.
type vault struct {
	*stage
	addr string
}

// startVault starts a sealed server, whose process id is in NAME.pid.
func (s *stage) startVault(name string) vault {
	s.t.Helper()
	addr := loopback.Addr(s.t)
	s.write(name+".hcl", fmt.Sprintf(vaultConfig, addr, loopback.Addr(s.t)))
	s.start(fmt.Sprintf("bash -c 'echo $$ >%s.pid; exec vault server -config etc/vault.d/storage.hcl -config %[1]s.hcl'", name))
	loopback.Await(s.t, addr)
	return vault{s, addr}
}

// command returns the command line that runs Vault's client with v.
func (v vault) command(args string) string {
	return "VAULT_ADDR=http://" + v.addr + " vault " + args
}

// follows waits until v knows that active is the active server.
func (v vault) follows(active vault) {
	v.t.Helper()
	v.until(`"leader_address":"http://`+active.addr+`"`, func() string { return get("http://" + v.addr + "/v1/sys/leader") })
}

// TestEtcdVault runs an active server and a standby.
func TestEtcdVault(t *testing.T) {
	s := newEtcdStage(t, "vault")
	s.page = etcdExamples
	s.runAll(s.open("Vault").commands)
	s.setup += "export DBUS_SESSION_BUS_ADDRESS=/dev/null\n" // a library of Vault looks for a keyring
	a := s.startVault("a")
	var secrets struct {
		Keys  []string `json:"unseal_keys_hex"`
		Token string   `json:"root_token"`
	}
	out := s.run(a.command("operator init -key-shares 1 -key-threshold 1 -format json"))
	if err := json.Unmarshal([]byte(out), &secrets); err != nil {
		t.Fatalf("vault operator init: %v\n%s", err, out)
	}
	s.setup += "export VAULT_TOKEN=" + secrets.Token + "\n"
	unseal := "operator unseal " + secrets.Keys[0]
	s.run(a.command(unseal))
	a.follows(a)
	b := s.startVault("b")
	s.run(b.command(unseal))
	b.follows(a)
	s.until("Success", s.output(a.command("secrets enable kv")))
	s.until("Success", s.output(b.command("write kv/db password=first-secret")))

	t.Log("step-down")
	s.run(a.command("operator step-down"))
	a.follows(b)
	s.until("first-secret", s.output(b.command("read kv/db")))

	t.Log("kill -9 of doozer's leader")
	s.cluster.Leader().Kill()
	s.until("Success", s.output(b.command("write kv/db password=second-secret")))
	a.follows(b)

	t.Log("kill -9 of the active server")
	s.run("kill -9 $(cat b.pid)")
	a.follows(a)
	s.until("second-secret", s.output(a.command("read kv/db")))
}
