package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// keyedCluster is a cluster of three nodes with the files made by init.
type keyedCluster struct {
	t       *testing.T
	dir     string
	members []keys.Member
	running map[string]*process
}

func newKeyed(t *testing.T) *keyedCluster {
	k := &keyedCluster{t: t, dir: t.TempDir(), running: map[string]*process{}}
	for _, name := range []string{"a", "b", "c"} {
		addr := loopback.Addr(t)
		host, _, _ := strings.Cut(addr, ":")
		k.members = append(k.members, keys.Member{Name: name, Host: host, Client: addr, Peer: loopback.Addr(t), Web: loopback.Addr(t)})
	}
	if err := keys.Init(k.dir, k.key(), k.members); err != nil {
		t.Fatal(err)
	}
	return k
}

func (k *keyedCluster) key() string                     { return filepath.Join(k.dir, "key") }
func (k *keyedCluster) file(name string) string         { return filepath.Join(k.dir, keys.NodeFile(name)) }
func (k *keyedCluster) member(name string) *keys.Member { return &k.members[name[0]-'a'] }

// plain returns the command line of a node without a key.
func (k *keyedCluster) plain(name string) []string {
	var cluster []string
	for _, m := range k.members {
		cluster = append(cluster, m.Name+"="+m.Peer)
	}
	m := k.member(name)
	return []string{"--name", name, "--listen", m.Client, "--web", m.Web, "--cluster", strings.Join(cluster, ",")}
}

// start starts a node, or restarts it with other arguments.
func (k *keyedCluster) start(name string, args ...string) *process {
	k.t.Helper()
	if p := k.running[name]; p != nil {
		p.signal(k.t, syscall.SIGTERM)
		if status := p.status(k.t); status != 0 {
			k.t.Fatalf("node %s exited with status %d", name, status)
		}
	}
	k.running[name] = startProcess(k.t, "", append(args, "--data-dir", filepath.Join(k.dir, "data-"+name))...)
	return k.running[name]
}

func (k *keyedCluster) ready(name string) {
	k.t.Helper()
	waitReady(k.t, "http://"+k.member(name).Web+"/readyz", &k.running[name].stderr)
}

// startAll starts all nodes with their key files.
func (k *keyedCluster) startAll() {
	k.t.Helper()
	for _, m := range k.members {
		k.start(m.Name, "--node", k.file(m.Name))
	}
	for _, m := range k.members {
		k.ready(m.Name)
	}
}

func (k *keyedCluster) open(target string) *client.Client {
	k.t.Helper()
	c, err := client.Open(k.t.Context(), target)
	if err != nil {
		k.t.Fatal(err)
	}
	k.t.Cleanup(func() { _ = c.Close() })
	return c
}

// whileWriting runs f while clients write to target. Each client is replaced after
// a hundred calls. No call may fail.
func (k *keyedCluster) whileWriting(target string, f func()) {
	k.t.Helper()
	ctx, cancel := context.WithCancel(k.t.Context())
	var g errgroup.Group
	var calls atomic.Int64
	for i := range 4 {
		g.Go(func() error {
			for ctx.Err() == nil {
				c, err := client.Open(k.t.Context(), target)
				if err != nil {
					return err
				}
				for range 100 {
					if _, err = c.Set(k.t.Context(), fmt.Sprint("/load/", i), []byte("x")); err != nil {
						break
					}
					calls.Add(1)
				}
				if err = errors.Join(err, c.Close()); err != nil {
					return err
				}
			}
			return nil
		})
	}
	f()
	cancel()
	if err := g.Wait(); err != nil {
		k.t.Errorf("after %d calls: %v", calls.Load(), err)
	}
	k.t.Logf("%d calls", calls.Load())
}

// TestKeys checks that a cluster with keys serves only callers with a key, and that
// other callers get an error that suggests a fix. A node that is started with the
// wrong key must refuse to start, and must keep its data.
func TestKeys(t *testing.T) {
	k, other := newKeyed(t), newKeyed(t)
	k.startAll()
	c := k.open(k.key())
	if _, err := c.Set(t.Context(), "/a", []byte("1")); err != nil {
		t.Fatal(err)
	}
	if r, err := http.Get("http://" + k.member("a").Web + "/metrics"); err != nil || r.StatusCode != http.StatusOK {
		t.Errorf("metrics on loopback: %v, %v", r, err)
	}
	for _, c := range []struct{ name, target, want string }{
		{"without a key", k.member("a").Client, "this cluster requires a key"},
		{"with another cluster's key", "doozer:?ca=" + k.member("a").Client + "&key=" + other.key(), "the key belongs to another cluster"},
		{"with a node's", k.file("b"), ""},
	} {
		cl, err := client.Open(t.Context(), c.target)
		if err == nil {
			_ = cl.Close()
		}
		if got := fmt.Sprint(err); (err == nil) != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}

	for _, c := range []struct {
		name string
		args []string
		want string
	}{
		{"its key forgotten", nil, "start it with --node FILE"},
		{"another node's file", []string{"--node", k.file("b")}, "belongs to node c, not to b"},
		{"another node's file, by its own name", append([]string{"--node", k.file("b")}, k.plain("c")...),
			"uses the key of node b: start it with --node c.node"},
		{"a client's key", []string{"--node", k.key()}, "name the file of this node"},
		{"no file", []string{"--node", k.file("x")}, "'doozerd init' makes key files"},
	} {
		p := k.start("c", c.args...)
		if status := p.status(t); status != 2 || !strings.Contains(p.stderr.String(), c.want) {
			t.Errorf("%s: status %d, %s; want %q", c.name, status, p.stderr.String(), c.want)
		}
		delete(k.running, "c")
	}
	// Without its disk and its key file, c would create a new store.
	p := startProcess(t, "", "--data-dir", t.TempDir(), "--listen", "127.0.0.1:0", "--web", "false", "--peer-listen", k.member("c").Peer)
	if status := p.status(t); status != 2 || !strings.Contains(p.stderr.String(), "a node with a key calls") {
		t.Errorf("an empty directory: status %d, %s", status, p.stderr.String())
	}
	p = k.start("c", append([]string{"--insecure"}, k.plain("c")...)...)
	if status := p.status(t); status != 2 || !strings.Contains(p.stderr.String(), "node c has no key: start it with --node c.node") {
		t.Errorf("a node without a key: status %d, %s", status, p.stderr.String())
	}
	delete(k.running, "c")
	k.start("c", "--node", k.file("c"))
	k.ready("c")
	if f, err := k.open(k.file("c")).Get(t.Context(), "/a"); err != nil || string(f.Value) != "1" {
		t.Errorf("get = %q, %v", f.Value, err)
	}
}

// TestRenewedKeys replaces all keys of the nodes, while clients write with their old
// key. No call may fail.
func TestRenewedKeys(t *testing.T) {
	need.Slow(t)
	k := newKeyed(t)
	k.startAll()
	k.whileWriting(k.key(), func() {
		for range 2 {
			if _, err := keys.Renew(k.dir, nil); err != nil {
				t.Fatal(err)
			}
			for _, p := range k.running {
				p.signal(t, syscall.SIGHUP)
				p.logs(t, "keys were read again")
			}
			for _, m := range k.members { // restart to force new connections
				k.start(m.Name, "--node", k.file(m.Name))
				k.ready(m.Name)
			}
		}
	})
}

// TestMoveToKeys follows the steps in docs/cluster.md that introduce keys in a
// running cluster.
func TestMoveToKeys(t *testing.T) {
	need.Slow(t)
	need.NoRace(t, "TestRenewedKeys restarts nodes with the same goroutines")
	k := newKeyed(t)
	for _, m := range k.members {
		k.start(m.Name, k.plain(m.Name)...)
	}
	for _, m := range k.members {
		k.ready(m.Name)
	}
	step := func(args ...string) {
		for _, m := range k.members {
			k.start(m.Name, append([]string{"--node", k.file(m.Name)}, args...)...)
			k.ready(m.Name)
		}
	}
	addrs := k.member("a").Client + "," + k.member("b").Client + "," + k.member("c").Client
	k.whileWriting(addrs, func() { step("--insecure") })
	k.whileWriting(k.key(), func() { step() })
	if _, err := client.Open(t.Context(), addrs); !errors.Is(err, client.ErrDenied) {
		t.Errorf("without a key: %v", err)
	}
	if data, err := os.ReadFile(filepath.Join(k.dir, "data-a", "identity.json")); err != nil || !strings.Contains(string(data), `"Keyed": true`) {
		t.Errorf("the data directory does not record that the node has a key: %s, %v", data, err)
	}
}

// python calls a node with only a key file.
const python = `import grpc, sys
pem = open(sys.argv[1], "rb").read()
creds = grpc.ssl_channel_credentials(root_certificates=pem, private_key=pem, certificate_chain=pem)
for options in [], [("grpc.ssl_target_name_override", "doozer")]:
    with grpc.secure_channel(sys.argv[2], creds, options) as channel:
        channel.unary_unary("/doozer.v1.Doozer/Nop")(b"", timeout=60)
`

// TestPython checks that gRPC for another language can use a key file without
// conversion.
func TestPython(t *testing.T) {
	need.Tier(t, need.All)
	interpreter := ""
	for _, name := range []string{"python3", "/usr/bin/python3"} {
		if exec.Command(name, "-c", "import grpc").Run() == nil {
			interpreter = name
		}
	}
	if interpreter == "" {
		need.Skip(t, "no python3 has the module grpc (Debian: python3-grpcio)")
	}
	k := newKeyed(t)
	k.startAll()
	for _, file := range []string{k.key(), k.file("a")} {
		if out, err := exec.Command(interpreter, "-c", python, file, k.member("a").Client).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", file, err, out)
		}
	}
}

// newAuthority returns the certificate and key of a PKI's issuer.
func newAuthority(t *testing.T) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ca := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
		Subject:               pkix.Name{CommonName: "corp"},
	}
	raw, err := x509.CreateCertificate(rand.Reader, ca, ca, &caKey.PublicKey, caKey)
	if err != nil {
		t.Fatal(err)
	}
	if ca, err = x509.ParseCertificate(raw); err != nil {
		t.Fatal(err)
	}
	return ca, caKey
}

// certify creates a directory like a PKI would: a certificate for hosts, signed by
// ca, that is valid for the given time.
func certify(t *testing.T, dir string, ca *x509.Certificate, caKey *ecdsa.PrivateKey, valid time.Duration, hosts ...string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	cert := &x509.Certificate{SerialNumber: big.NewInt(time.Now().UnixNano()), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(valid)}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			cert.IPAddresses = append(cert.IPAddresses, ip)
		} else {
			cert.DNSNames = append(cert.DNSNames, h)
		}
	}
	raw, err := x509.CreateCertificate(rand.Reader, cert, ca, &key.PublicKey, caKey)
	secret, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err = errors.Join(err, keyErr, os.MkdirAll(dir, 0o700)); err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string]*pem.Block{
		"tls.crt": {Type: "CERTIFICATE", Bytes: raw}, "tls.key": {Type: "PRIVATE KEY", Bytes: secret}, "ca.crt": {Type: "CERTIFICATE", Bytes: ca.Raw},
	} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(b), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestOwnPKI runs a cluster with certificates from the user's own PKI. They are
// replaced while clients write, without a restart. An expired certificate must be
// reported and ignored.
func TestOwnPKI(t *testing.T) {
	k := newKeyed(t)
	ca, caKey := newAuthority(t)
	dir := func(name string) string { return filepath.Join(k.dir, "tls-"+name) }
	for _, m := range k.members {
		certify(t, dir(m.Name), ca, caKey, time.Hour, m.Host)
		k.start(m.Name, append([]string{"--tls", dir(m.Name), "--admin", "ops.corp"}, k.plain(m.Name)...)...)
	}
	for _, m := range k.members {
		k.ready(m.Name)
	}
	certify(t, dir("ops"), ca, caKey, time.Hour, "ops.corp")
	certify(t, dir("web"), ca, caKey, time.Hour, "web.corp")
	target := func(name string) string { return "doozer:?ca=" + k.member("a").Client + "&key=" + dir(name) }
	if _, err := client.Open(t.Context(), target("web")); !errors.Is(err, client.ErrDenied) || !strings.Contains(err.Error(), "web.corp") {
		t.Errorf("a client that --admin does not name: %v", err)
	}
	k.whileWriting(target("ops"), func() {
		for name, p := range k.running {
			certify(t, dir(name), ca, caKey, time.Hour, k.member(name).Host)
			p.signal(t, syscall.SIGHUP)
			p.logs(t, "keys were read again")
			certify(t, dir(name), ca, caKey, -time.Minute, k.member(name).Host)
			p.signal(t, syscall.SIGHUP)
			p.logs(t, "its certificate expired on")
		}
	})
	p := k.start("c", append([]string{"--tls", dir("c")}, k.plain("c")...)...)
	if status := p.status(t); status != 2 || !strings.Contains(p.stderr.String(), "renew it, or set the clock") {
		t.Errorf("a start with an expired certificate: status %d, %s", status, p.stderr.String())
	}
}

// TestJoinWithKeys checks that a new node can join with the file from --add, but
// not without a key.
func TestJoinWithKeys(t *testing.T) {
	k := newKeyed(t)
	k.startAll()
	addr := loopback.Addr(t)
	host, _, _ := strings.Cut(addr, ":")
	d := keys.Member{Name: "d", Host: host, Client: addr, Web: loopback.Addr(t)}
	path, err := keys.AddNode(k.dir, d)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := keys.AddNode(k.dir, d); err == nil || !strings.Contains(err.Error(), "move its file away first") {
		t.Errorf("a second file for the same name: %v", err)
	}
	peers := []string{"--peer-listen", loopback.Addr(t), "--data-dir", filepath.Join(t.TempDir(), "data")}
	stranger := startProcess(t, "", append(peers, "--join", k.member("a").Client, "--name", "d", "--listen", addr, "--web", "false")...)
	if status := stranger.status(t); status != 2 {
		t.Errorf("a node without a key exited with status %d, want 2", status)
	}
	p := startProcess(t, "", append(peers, "--node", path)...)
	waitReady(t, "http://"+d.Web+"/readyz", &p.stderr)
	f, err := k.open(k.key()).Get(t.Context(), "/ctl/node/4/name")
	if err != nil || string(f.Value) != "d" {
		t.Errorf("the name of node 4: %q, %v", f.Value, err)
	}
}
