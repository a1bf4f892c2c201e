package render

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// newPair returns a certificate with a serial number, and its key.
func newPair(t *testing.T, serial int64) (cert, key []byte) {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	model := &x509.Certificate{SerialNumber: big.NewInt(serial), NotAfter: time.Now().Add(time.Hour)}
	cert, err = x509.CreateCertificate(nil, model, model, public, private)
	must(t, err)
	key, err = x509.MarshalPKCS8PrivateKey(private)
	must(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
}

// nginxConf serves TLS on a socket. Its paths are relative to the directory of the file.
const nginxConf = `daemon off; pid pid; error_log errors; events {}
http {
	access_log off;
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
	server { listen unix:socket ssl; ssl_certificate etc/tls/cert; ssl_certificate_key etc/tls/key; }
}`

// TestRealNginxRotations checks that nginx gets each new certificate together with its key, with
// one check and one reload, and that --check keeps a wrong pair from it.
func TestRealNginxRotations(t *testing.T) {
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	need.Program(t, "nginx")
	const rotations = 40
	n := program.StartNode(t)
	template, _ := saveTemplate(t, copyTLS)
	dir := t.TempDir()
	t.Chdir(dir) // the path of a socket must be short
	must(t, os.Mkdir("etc", 0o700))
	must(t, os.WriteFile("nginx.conf", []byte(nginxConf), 0o600))
	store := func(cert, key []byte) {
		_, err := n.DB.Txn(t.Context(), client.Txn{Do: []client.Op{client.SetOp("/tls/cert", cert), client.SetOp("/tls/key", key)}})
		must(t, err)
	}
	awaitServed := func(serial int64) {
		poll.Retry(t, fmt.Sprint("nginx serves certificate ", serial), func() error {
			conn, err := tls.Dial("unix", "socket", &tls.Config{InsecureSkipVerify: true})
			if err != nil {
				return err
			}
			defer conn.Close()
			if got := conn.ConnectionState().PeerCertificates[0].SerialNumber; got.Int64() != serial {
				return fmt.Errorf("it serves %v", got)
			}
			return nil
		})
	}
	store(newPair(t, 0))
	clitest.Step{Line: "render --once " + template + " etc/tls/"}.On(t, n)
	nginx := exec.Command("nginx", "-p", dir, "-c", "nginx.conf", "-e", "errors")
	must(t, nginx.Start())
	t.Cleanup(func() { _ = nginx.Process.Signal(syscall.SIGTERM); _ = nginx.Wait() })
	awaitServed(0)

	const check = `echo >>checks; sed "s|etc/tls|"{}"|g; s|errors|stderr|" nginx.conf >new.conf; nginx -qt -p . -c new.conf -e stderr`
	const reload = "echo >>reloads; nginx -p . -c nginx.conf -e errors -s reload"
	r := n.Start(t, "render", "--check", check, template, "etc/tls/", "--", "sh", "-c", reload)
	for serial := range int64(rotations) {
		store(newPair(t, serial+1))
		awaitServed(serial + 1)
	}
	for _, name := range []string{"checks", "reloads"} {
		if text, _ := os.ReadFile(name); len(text) != rotations {
			t.Errorf("%d %s for %d rotations", len(text), name, rotations)
		}
	}
	good := filesBelow(t, "etc/tls")
	cert, _ := newPair(t, rotations+1)
	store(cert, []byte(good["key"]))
	poll.Until(t, "the wrong pair is rejected", func() bool { return strings.Contains(r.Stderr.String(), "--check rejected") })
	r.End(t)
	expectOnly(t, "etc/tls", good)
	if log, _ := os.ReadFile("errors"); strings.Contains(string(log), "emerg") {
		t.Errorf("nginx has failed to load a pair:\n%s", log)
	}
}

// TestRealKills kills render at random moments of a change. The directory always has the files of
// one transaction, and the next render removes all other copies.
func TestRealKills(t *testing.T) {
	t.Parallel()
	const size = 20
	seed := need.Seed()
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	template, _ := saveTemplate(t, copyTLS)
	link := filepath.Join(t.TempDir(), "tls")
	n := program.StartNode(t)
	state := func(text string) map[string]string {
		files := map[string]string{}
		for i := range size {
			files[fmt.Sprint(i)] = text
		}
		return files
	}
	start := func(text string) *exec.Cmd {
		var txn client.Txn
		for name := range state(text) {
			txn.Do = append(txn.Do, client.SetOp("/tls/"+name, []byte(text)))
		}
		_, err := n.DB.Txn(t.Context(), txn)
		must(t, err)
		cmd := clitest.Command(t, "-a", n.Addr, "render", "--once", template, link+"/")
		must(t, cmd.Start())
		return cmd
	}
	must(t, start("first").Wait())
	began := time.Now()
	must(t, start("second").Wait())
	duration := time.Since(began)
	interrupted := 0
	for round := range 40 {
		cmd := start(fmt.Sprint(round))
		time.Sleep(time.Duration(random.Int64N(int64(duration))))
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if files := filesBelow(t, link); !maps.Equal(files, state(files["0"])) {
			t.Fatalf("round %d: %q", round, files)
		}
		if len(clitest.Entries(t, filepath.Dir(link))) > 2 {
			interrupted++
		}
	}
	t.Logf("after %d kills there was a second copy", interrupted)
	must(t, start("last").Wait())
	expectOnly(t, link, state("last"))
}
