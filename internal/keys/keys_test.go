package keys

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

var members = []Member{
	{Name: "a", Host: "127.0.0.1", Client: "127.0.0.1:1", Peer: "127.0.0.1:11"},
	{Name: "b", Host: "localhost", Client: "localhost:2", Peer: "localhost:12", Web: "127.0.0.1:8001"},
	{Name: "c", Host: "h3", Client: "h3:3", Peer: "h3:13"},
}

// cluster creates the files of a cluster and returns their directory. The client's
// key is the file "key".
func cluster(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := Init(dir, filepath.Join(dir, "key"), members); err != nil {
		t.Fatal(err)
	}
	return dir
}

func open(t *testing.T, path string, policy Policy) *Keys {
	t.Helper()
	k, err := Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	k.Policy = policy
	return k
}

// pki creates a directory as the user's own PKI would, signed by ca, or by a new
// authority if ca is nil.
func pki(t *testing.T, ca *signer, template *x509.Certificate) (string, *signer) {
	t.Helper()
	var err error
	if ca == nil {
		if ca, err = newSigner(); err != nil {
			t.Fatal(err)
		}
	}
	from, to := begin, end
	if !template.NotAfter.IsZero() {
		from, to = template.NotBefore, template.NotAfter
	}
	s, err := newKeyFor(template, ca, from, to)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, data := range map[string][]byte{certFile: []byte(certsPEM(s.cert.Raw)), keyFile: []byte(s.keyPEM()), rootFile: []byte(certsPEM(ca.cert.Raw))} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir, ca
}

// TestInit checks that the files contain the settings of the nodes, that only the
// owner can read them, and that Init never replaces a file.
func TestInit(t *testing.T) {
	dir := cluster(t)
	f := open(t, filepath.Join(dir, "b.node"), Policy{}).File()
	if f.Name != "b" || f.Cluster != "a=127.0.0.1:11,b=localhost:12,c=h3:13" || f.Listen != "localhost:2" || f.Web != "127.0.0.1:8001" ||
		strings.Join(f.Nodes, " ") != "127.0.0.1:1 localhost:2 h3:3" {
		t.Errorf("b.node says %+v", f)
	}
	before := map[string]string{}
	for _, name := range []string{"a.node", "b.node", "c.node", "key", SigningFile} {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil || info.Mode() != 0o600 {
			t.Errorf("%s: %v, %v", name, info, err)
		}
		data, _ := os.ReadFile(filepath.Join(dir, name))
		before[name] = string(data)
	}
	other := t.TempDir()
	if err := Init(other, filepath.Join(dir, "key"), members); err == nil || !strings.Contains(err.Error(), "key exists") {
		t.Errorf("init over the key of a client: %v", err)
	}
	if left, _ := os.ReadDir(other); len(left) > 0 {
		t.Errorf("a failed init left %v", left)
	}
	if err := Init(dir, filepath.Join(other, "key"), members); err == nil {
		t.Error("init over the files of a cluster succeeds")
	}
	for name, data := range before {
		if now, _ := os.ReadFile(filepath.Join(dir, name)); string(now) != data {
			t.Errorf("%s was changed", name)
		}
	}
}

// TestBadFiles checks that errors for invalid files contain a remedy, but no
// secrets.
func TestBadFiles(t *testing.T) {
	dir := cluster(t)
	good, _ := os.ReadFile(filepath.Join(dir, "a.node"))
	other, _ := os.ReadFile(filepath.Join(dir, "b.node"))
	signing, _ := os.ReadFile(filepath.Join(dir, SigningFile))
	secret := strings.SplitN(string(good), "PRIVATE KEY-----\n", 2)[1][:60]
	cut := func(from, to string) string {
		a, rest, _ := strings.Cut(string(good), from)
		_, b, _ := strings.Cut(rest, to)
		return a + b
	}
	root := string(good[strings.LastIndex(string(good), "-----BEGIN"):])
	for _, c := range []struct{ name, text, want string }{
		{"empty", "", "'doozerd init' makes key files"},
		{"the signing key", string(signing), "only signs the keys of nodes"},
		{"the same from Notepad", "\ufeff" + strings.ReplaceAll(string(signing), "\n", "\r\n"), "a node needs its NAME.node"},
		{"no PEM", "name a\n", "is not a key file, or is damaged"},
		{"a secret as a line", secret + "\n" + string(good), "line 1: not a line of a key file"},
		{"without the key", cut("-----BEGIN PRIVATE", "END PRIVATE KEY-----\n"), "is not a key file, or is damaged"},
		{"the key of another", cut("-----BEGIN PRIVATE", "END PRIVATE KEY-----\n") + string(other), "does not match"},
		{"cut off", strings.TrimSuffix(string(good), root), "lacks the certificate of the cluster; copy the whole file"},
	} {
		path := filepath.Join(t.TempDir(), "x.node")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Open(path, slog.New(slog.DiscardHandler))
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), path) || strings.Contains(err.Error(), secret[:20]) {
			t.Errorf("%s: %v; want %q", c.name, err, c.want)
		}
	}
	_, err := Open(filepath.Join(dir, "none"), slog.New(slog.DiscardHandler))
	if !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "doozerd init") {
		t.Errorf("a missing file: %v", err)
	}

	now := time.Now()
	for _, c := range []struct {
		name     string
		from, to time.Time
		want     string
	}{
		{"expired", now.Add(-2 * time.Hour), now.Add(-time.Hour), "expired on"},
		{"not begun", now.Add(time.Hour), now.Add(2 * time.Hour), "set the clock"},
	} {
		path, _ := pki(t, nil, &x509.Certificate{NotBefore: c.from, NotAfter: c.to})
		if _, err := Open(path, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	if _, err := Open(t.TempDir(), slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "needs tls.crt, tls.key and ca.crt") {
		t.Errorf("an empty directory: %v", err)
	}
}

// TestWideFile checks that a key that other users can read works, but causes a
// warning.
func TestWideFile(t *testing.T) {
	path := filepath.Join(cluster(t), "a.node")
	for mode, warns := range map[os.FileMode]bool{0o600: false, 0o440: false, 0o444: true, 0o640: true, 0o644: true} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		var log output.Buffer
		if _, err := Open(path, slog.New(slog.NewTextHandler(&log, nil))); err != nil || strings.Contains(log.String(), "chmod 600") != warns {
			t.Errorf("mode %o: %v, log %q", mode, err, log.String())
		}
	}
}

// meet connects caller and port. It returns the port's information about the
// caller, and the error of the caller.
func meet(t *testing.T, port, caller credentials.TransportCredentials, host string) (credentials.AuthInfo, error) {
	t.Helper()
	lis := loopback.Listen(t)
	defer lis.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	called := make(chan error, 1)
	go func() {
		conn, err := net.Dial("tcp", lis.Addr().String())
		if err == nil {
			defer conn.Close()
			var c net.Conn
			if c, _, err = caller.ClientHandshake(ctx, host+":1", conn); err == nil {
				_, err = c.Write([]byte("PRI"))
			}
		}
		called <- err
	}()
	conn, err := lis.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, info, _ := port.ServerHandshake(conn) // the caller returns the reason
	return info, <-called
}

// TestClients checks who may call the client port, and the errors for others.
func TestClients(t *testing.T) {
	dir, other := cluster(t), cluster(t)
	key := func(path string) credentials.TransportCredentials { return open(t, path, Policy{}).Dial() }
	none := certlessDialer{insecure.NewCredentials()}
	for _, c := range []struct {
		name   string
		caller credentials.TransportCredentials
		open   bool
		want   string
	}{
		{"its key", key(filepath.Join(dir, "key")), false, ""},
		{"a node's key", key(filepath.Join(dir, "b.node")), false, ""},
		{"another cluster's key", key(filepath.Join(other, "key")), false, "caller: the key belongs to another cluster"},
		{"plain", insecure.NewCredentials(), false, "the connection is not encrypted: use the key file"},
		{"plain, while clients move", insecure.NewCredentials(), true, ""},
		{"TLS without a key", none, false, "this cluster requires a key: use the key file"},
	} {
		port := open(t, filepath.Join(dir, "a.node"), Policy{Open: c.open})
		info, err := meet(t, port.Serve(), c.caller, "127.0.0.1")
		if err != nil {
			err = errors.New("caller: " + err.Error())
		} else {
			err = port.Client(info).everything()
		}
		if got := textOf(err); c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// TestWritePEM checks that the separate files work like the key file.
func TestWritePEM(t *testing.T) {
	dir := cluster(t)
	parts := filepath.Join(t.TempDir(), "web")
	key := open(t, filepath.Join(dir, "key"), Policy{}).File()
	if err := key.WritePEM(parts); err != nil {
		t.Fatal(err)
	}
	port := open(t, filepath.Join(dir, "a.node"), Policy{})
	info, err := meet(t, port.Serve(), open(t, parts, Policy{}).Dial(), "127.0.0.1")
	if err == nil {
		err = port.Client(info).everything()
	}
	if err != nil {
		t.Error(err)
	}
	if err := key.WritePEM(parts); err == nil {
		t.Error("keys were replaced")
	}
}

// certlessDialer trusts any node and has no certificate.
type certlessDialer struct {
	credentials.TransportCredentials
}

func (certlessDialer) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c := config()
	c.InsecureSkipVerify = true
	return credentials.NewTLS(c).ClientHandshake(ctx, authority, conn)
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// TestPeers checks that a node is identified only by its own key, both as the
// caller and as the callee.
func TestPeers(t *testing.T) {
	dir, other := cluster(t), cluster(t)
	file := func(dir, name string) string { return filepath.Join(dir, NodeFile(name)) }
	own := func(ca *signer, host string) string {
		path, _ := pki(t, ca, &x509.Certificate{DNSNames: []string{host}})
		return path
	}
	_, ca := pki(t, nil, &x509.Certificate{})
	for _, c := range []struct {
		name           string
		called, caller string // files
		want           string
	}{
		{"b", file(dir, "a"), file(dir, "b"), ""},
		{"c as b", file(dir, "a"), file(dir, "c"), "port: node b uses the key of node c: start it with --node b.node"},
		{"c in a's place", file(dir, "c"), file(dir, "b"), "caller: node a uses the key of node c"},
		{"another cluster's b", file(dir, "a"), file(other, "b"), "caller: node a: the key belongs to another cluster"},
		{"a client as b", file(dir, "a"), filepath.Join(dir, "key"), "port: node b: the key belongs to another cluster"},
		{"own PKI", own(ca, "h1"), own(ca, "h2"), ""},
		{"own PKI, another host", own(ca, "h1"), own(ca, "h3"), "port: node b has a certificate for [h3], not for its host in --cluster, h2"},
		{"own PKI, another host in a's place", own(ca, "h3"), own(ca, "h2"), "caller: node a has a certificate for [h3]"},
	} {
		port := open(t, c.called, Policy{})
		info, err := meet(t, port.Serve(), open(t, c.caller, Policy{}).DialPeer("a"), "h1")
		if err != nil {
			err = errors.New("caller: " + err.Error())
		} else if err = port.CheckPeer(info, "b", "h2"); err != nil {
			err = errors.New("port: " + err.Error())
		}
		if got := textOf(err); c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// TestOwnClients checks that with the user's own PKI, only nodes and the clients in
// --admin have all rights. A wildcard names neither, unless the nodes' own
// certificates have it.
func TestOwnClients(t *testing.T) {
	_, ca := pki(t, nil, &x509.Certificate{})
	server := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	both := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	exact := &x509.Certificate{DNSNames: []string{"h1.corp"}, ExtKeyUsage: both}
	wild := &x509.Certificate{DNSNames: []string{"*.corp"}}
	servers := &x509.Certificate{DNSNames: []string{"h1.corp"}, ExtKeyUsage: server}
	const neither = "which neither --admin nor an access rule names"
	for _, c := range []struct {
		node, caller *x509.Certificate
		want         string
	}{
		{exact, &x509.Certificate{DNSNames: []string{"h2.corp"}}, ""},
		{exact, &x509.Certificate{DNSNames: []string{"H2.corp"}, ExtKeyUsage: both}, ""},
		{exact, &x509.Certificate{DNSNames: []string{"ops.corp"}}, ""},
		{exact, &x509.Certificate{URIs: []*url.URL{{Scheme: "spiffe", Host: "corp", Path: "/ops"}}}, ""},
		{exact, &x509.Certificate{DNSNames: []string{"web.corp"}}, "is for [web.corp], " + neither},
		{exact, &x509.Certificate{Subject: pkix.Name{CommonName: "ops.corp"}}, "is for no name"},
		{exact, &x509.Certificate{DNSNames: []string{"*.corp"}, ExtKeyUsage: both}, neither},
		{exact, &x509.Certificate{DNSNames: []string{"ops.corp"}, ExtKeyUsage: server}, "does not permit client authentication"},
		{exact, &x509.Certificate{DNSNames: []string{"h2.corp"}, ExtKeyUsage: server}, neither},
		{servers, &x509.Certificate{DNSNames: []string{"h2.corp"}, ExtKeyUsage: server}, ""},
		{wild, &x509.Certificate{DNSNames: []string{"*.corp"}}, ""},
		{wild, &x509.Certificate{DNSNames: []string{"*.corp"}, ExtKeyUsage: server}, neither},
		{wild, &x509.Certificate{DNSNames: []string{"*.other"}}, neither},
	} {
		node, _ := pki(t, ca, c.node)
		path, _ := pki(t, ca, c.caller)
		k := open(t, node, Policy{Hosts: []string{"h1.corp", "h2.corp"}, Admins: []string{"ops.corp", "spiffe://corp/ops"}})
		info, err := meet(t, k.Serve(), open(t, path, Policy{}).Dial(), "h1.corp")
		if err == nil {
			err = k.Client(info).everything()
		}
		if got := textOf(err); c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%v %v at a node with %v: %q, want %q", names(c.caller), c.caller.ExtKeyUsage, names(c.node), got, c.want)
		}
		isNode := c.want == "" && c.caller.VerifyHostname("h2.corp") == nil
		if err := k.CheckPeer(info, "b", "h2.corp"); isNode != (err == nil) {
			t.Errorf("%v %v as a peer of a node with %v: %v", names(c.caller), c.caller.ExtKeyUsage, names(c.node), err)
		}
	}
}

// TestReload checks that changed files are used, and that invalid ones are logged
// and ignored.
func TestReload(t *testing.T) {
	dir := cluster(t)
	path := filepath.Join(dir, "a.node")
	good, _ := os.ReadFile(path)
	var log output.Buffer
	k, err := Open(path, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	first := k.File()
	put := func(data string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		k.Reload()
	}
	put(string(good[:900]))
	if k.File() != first || !strings.Contains(log.String(), "the old ones stay in use") {
		t.Errorf("half a file was used, or the error was not logged: %s", log.String())
	}
	b, _ := os.ReadFile(filepath.Join(dir, "b.node"))
	put(string(b))
	if k.File() != first || !strings.Contains(log.String(), "was that of node") {
		t.Errorf("the file of another node was used: %s", log.String())
	}
	put("# renewed\n" + string(good))
	if k.File() == first || !strings.Contains(log.String(), "keys were read again") {
		t.Errorf("a new file was not used: %s", log.String())
	}
}

// TestRenew checks that nodes and clients with old and new files accept each other,
// even if version 0.2.0 has changed the signing key twice. A new client is accepted only
// by nodes with changed files.
func TestRenew(t *testing.T) {
	dir := cluster(t)
	a := filepath.Join(dir, "a.node")
	b := filepath.Join(dir, "b.node")
	key := filepath.Join(dir, "key")
	type keyring struct{ a, b *Keys }
	now := func() keyring {
		r := keyring{open(t, a, Policy{}), open(t, b, Policy{})}
		r.a.lastCheck = time.Now().Add(time.Hour) // keep the current file, however long the test takes
		r.b.lastCheck = r.a.lastCheck
		return r
	}
	rings := []keyring{now()}
	if _, err := Renew(dir, []string{"a"}); err != nil {
		t.Fatal(err)
	}
	rings = append(rings, now())
	for range 2 {
		chainSigner(t, dir)
		if changed, err := Renew(dir, nil); err != nil || len(changed) != 3 {
			t.Fatalf("renew changed %v, %v", changed, err)
		}
		rings = append(rings, now())
	}
	if changed, err := AddClient(dir, "web"); err != nil || len(changed) != 4 {
		t.Fatalf("a new client changed %v, %v", changed, err)
	}
	rings = append(rings, now())
	web := open(t, filepath.Join(dir, "web.key"), Policy{})
	for i, called := range rings {
		for j, caller := range rings {
			info, err := meet(t, called.a.Serve(), caller.b.DialPeer("a"), "127.0.0.1")
			if err == nil {
				err = called.a.CheckPeer(info, "b", "localhost")
			}
			if err != nil {
				t.Errorf("a with file %d, b with file %d: %v", i, j, err)
			}
		}
		for name, c := range map[string]*Keys{"key": open(t, key, Policy{}), "web.key": web} {
			info, err := meet(t, called.a.Serve(), c.Dial(), "127.0.0.1")
			if err == nil {
				err = called.a.Client(info).everything()
			}
			if known := name == "key" || i == len(rings)-1; (err == nil) != known {
				t.Errorf("%s at a with file %d: %v", name, i, err)
			}
		}
	}
	if _, err := AddClient(dir, "web"); err == nil {
		t.Error("a client's key was replaced")
	}
	if _, err := Renew(dir, []string{"a", "d"}); err == nil || !strings.Contains(err.Error(), "init --add d=HOST") {
		t.Errorf("renew without the node's file: %v", err)
	}
	if _, err := Renew(t.TempDir(), nil); err == nil || !strings.Contains(err.Error(), "--dir") {
		t.Errorf("renew without the signing key: %v", err)
	}
}

// TestSecondNodeOnSameMachine adds a node with the address of the only other node.
// Flags must then set other ports for one of them.
func TestSecondNodeOnSameMachine(t *testing.T) {
	dir := t.TempDir()
	a := Member{Name: "a", Host: "127.0.0.1", Client: "127.0.0.1:8046", Peer: "127.0.0.1:8056"}
	if err := Init(dir, filepath.Join(dir, "key"), []Member{a}); err != nil {
		t.Fatal(err)
	}
	b := a
	b.Name = "b"
	path, err := AddNode(dir, b)
	if err != nil {
		t.Fatal(err)
	}
	if f := open(t, path, Policy{}).File(); f.Join != a.Client {
		t.Errorf("b joins at %q", f.Join)
	}
}

// TestReplacedMachines replaces the machine of each node, and checks that new and
// updated files name the machines that remain.
func TestReplacedMachines(t *testing.T) {
	dir := cluster(t)
	admin := filepath.Join(dir, "key")
	if err := os.Chmod(admin, 0o640); err != nil {
		t.Fatal(err)
	}
	for i, m := range members {
		if err := os.Remove(filepath.Join(dir, NodeFile(m.Name))); err != nil {
			t.Fatal(err)
		}
		m.Host = "new"
		m.Client = fmt.Sprint("new:", i)
		path, err := AddNode(dir, m)
		if err != nil {
			t.Fatal(err)
		}
		f := open(t, path, Policy{}).File()
		if i == 2 && !strings.HasPrefix(f.Join, "new:0,new:1,") || strings.Contains(f.Join, m.Client) || !slices.Contains(f.Nodes, m.Client) {
			t.Errorf("the new %s joins at %s, and names %v", m.Name, f.Join, f.Nodes)
		}
		if changed, err := UpdateClient(dir, admin); !changed || err != nil {
			t.Errorf("the key of the first client: changed %v, %v", changed, err)
		}
	}
	if _, err := AddClient(dir, "web"); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{admin, filepath.Join(dir, "web.key")} {
		if got := strings.Join(open(t, path, Policy{}).File().Nodes, ","); !strings.HasPrefix(got, "new:0,new:1,new:2") {
			t.Errorf("%s names %s", path, got)
		}
	}
	if info, err := os.Stat(admin); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("the updated key: %v, %v", info, err)
	}
	for _, path := range []string{admin, filepath.Join(cluster(t), "key"), filepath.Join(dir, "none")} {
		if changed, err := UpdateClient(dir, path); changed || err != nil {
			t.Errorf("%s: changed %v, %v", path, changed, err)
		}
	}
}

// TestAddClientAgain checks that a call of AddClient that failed halfway can be
// repeated.
func TestAddClientAgain(t *testing.T) {
	dir := cluster(t)
	obstacle := filepath.Join(dir, NodeFile("b")+".new")
	if err := os.MkdirAll(filepath.Join(obstacle, "x"), 0o700); err != nil {
		t.Fatal(err)
	}
	if changed, err := AddClient(dir, "web"); err == nil || len(changed) != 1 {
		t.Fatalf("with an obstacle, it changed %v, %v", changed, err)
	}
	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	if changed, err := AddClient(dir, "web"); err != nil || len(changed) != 4 || changed[0] != filepath.Join(dir, "web.key") {
		t.Fatalf("the second call changed %v, %v", changed, err)
	}
	web := open(t, filepath.Join(dir, "web.key"), Policy{})
	for _, name := range []string{"a", "b", "c"} {
		node := open(t, filepath.Join(dir, NodeFile(name)), Policy{})
		info, err := meet(t, node.Serve(), web.Dial(), "127.0.0.1")
		if err == nil {
			err = node.Client(info).everything()
		}
		if err != nil {
			t.Errorf("node %s: %v", name, err)
		}
	}
}

// TestForeignSigner checks that the signing key of another cluster changes no file.
func TestForeignSigner(t *testing.T) {
	dir, other := cluster(t), cluster(t)
	foreign, err := os.ReadFile(filepath.Join(other, SigningFile))
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, SigningFile), foreign, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	before := contents(t, dir)
	for what, change := range map[string]func() error{
		"renew a":   func() error { _, err := Renew(dir, []string{"a"}); return err },
		"renew all": func() error { _, err := Renew(dir, nil); return err },
		"add":       func() error { _, err := AddNode(dir, Member{Name: "d", Host: "h4", Client: "h4:4"}); return err },
	} {
		if err := change(); err == nil || !strings.Contains(err.Error(), "belongs to another cluster than "+filepath.Join(dir, SigningFile)) {
			t.Errorf("%s: %v", what, err)
		}
		if now := contents(t, dir); !maps.Equal(now, before) {
			t.Errorf("%s changed the files", what)
		}
	}
}

// contents returns the contents of the files in dir by name.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	there, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, e := range there {
		data, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		out[e.Name()] = string(data)
	}
	return out
}

// everything returns nil if c has all rights, independent of access rules.
func (c *Client) everything() error {
	if c.Admin != "" || c.Open {
		return nil
	}
	return c.Problem
}

// TestByteOrderMark reads a key file that an editor on Windows has saved.
func TestByteOrderMark(t *testing.T) {
	path := filepath.Join(cluster(t), "a.node")
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text := "\ufeff" + strings.ReplaceAll(string(data), "\n", "\r\n")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if f, err := read(path); err != nil || f.Name != "a" {
		t.Errorf("%+v, %v", f, err)
	}
}

// A key is a secret even in an encoding that doozer doesn't read.
func TestHasSecretInUTF16(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(cluster(t), "key"))
	if err != nil {
		t.Fatal(err)
	}
	wide := strings.Join(strings.Split(string(text), ""), "\x00") + "\x00"
	for _, mark := range []string{"", "\xff\xfe"} {
		if !HasSecret([]byte(mark + wide)) {
			t.Errorf("no secret found with the mark %q", mark)
		}
	}
}
