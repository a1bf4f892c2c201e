package life

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/sys/memnet"
	"github.com/doozer-store/doozer/server/boot"
)

// notice is the promised time from warning to expiry, for a lifetime of a year.
const notice = 30 * fullDay

// approach skips to shortly before a date. The warning must begin on time, and stay.
func (c *calendar) approach(date time.Time, warning string) {
	c.t.Helper()
	c.skipTo(date.Add(-notice - time.Hour))
	c.calm()
	c.skipTo(date.Add(-notice + time.Hour))
	c.warns(warning)
	c.skipTo(date.Add(-wakeTime))
	c.warns(warning)
}

// A client's key and token expire twice. Each time, the test runs the command in the error.
func TestDatesOfCredentials(t *testing.T) {
	for _, kind := range []struct {
		name, flag string
		read       func(c *calendar, secretFile string) string
	}{
		{"key", "--new-key", (*calendar).readWithKey},
		{"token", "--token", (*calendar).readWithToken},
	} {
		t.Run(kind.name, func(t *testing.T) {
			withCalendar(t, doozertest.Options{Keys: true}, func(t *testing.T, c *calendar) {
				c.doozer("set /a hello")
				issue := "access add web --read /a --for 365d " + kind.flag
				for range 2 {
					file := filepath.Join(t.TempDir(), "secret")
					c.doozer(issue + " --out " + file)
					c.approach(time.Now().Add(year), kind.name+" of web expires on")
					c.match(kind.read(c, file), "hello")
					time.Sleep(2 * wakeTime)
					c.warns(kind.name + " of web expired on")
					issue = c.match(kind.read(c, file), `expired on .*'doozer (access add [^']*)'`)
				}
			})
		})
	}
}

// readWithKey returns the value of /a, or the text of the error. So does readWithToken.
func (c *calendar) readWithKey(file string) string {
	out, _ := c.run(file, "get /a")
	return out
}

func (c *calendar) readWithToken(file string) string {
	token, err := os.ReadFile(file)
	must(c.t, err)
	req, err := http.NewRequest(http.MethodGet, c.Nodes()[0].URL()+"/v1/files/a", nil)
	must(c.t, err)
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	res, err := c.HTTPClient().Do(req)
	must(c.t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	must(c.t, err)
	return string(body)
}

// Each certificate of the user's own PKI expires, and is renewed without a restart.
func TestDatesOfCertificates(t *testing.T) {
	for _, row := range []struct{ name, warning, err string }{
		{"root", "authority CN=root expires on .*: put a new one", "authority CN=root is valid from .*: renew it"},
		{"intermediate", "authority CN=intermediate expires on .*: put a new one", "authority CN=intermediate is valid from .*: renew it"},
		{"node", "its certificate expires on .*: put a new one", "the certificate is valid from .*: renew it"},
		{"client", "client: its certificate expires on", "client: its certificate expired on .*: renew it"},
	} {
		t.Run(row.name, func(t *testing.T) {
			dir := t.TempDir()
			began := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) // as simulated time does
			writePKI(t, dir, began, row.name)
			configure := func(c *boot.Config) {
				c.TLS = filepath.Join(dir, "node")
				c.Admins = []string{"client"}
			}
			withCalendar(t, doozertest.Options{Configure: configure}, func(t *testing.T, c *calendar) {
				c.admin = "doozer:?" + url.Values{"ca": strings.Split(c.URI(), ","), "key": {filepath.Join(dir, "client")}}.Encode()
				c.approach(began.Add(year), row.warning)
				c.doozer("set /a hello")
				time.Sleep(2 * wakeTime)
				c.match(c.readWithKey(c.admin), row.err)

				if row.name != "client" {
					cfg := boot.Config{Name: "c", DataDir: c.Nodes()[2].Dir()}
					configure(&cfg)
					c.Nodes()[2].Stop()
					c.match(fmt.Sprint(tryStart(t, cfg)), ": renew it")
				}
				writePKI(t, dir, time.Now(), "")
				c.Nodes()[2].Restart()
				time.Sleep(wakeTime)
				c.match(c.doozer("get /a"), "hello")
				c.calm()
			})
		})
	}
}

// tryStart returns the error of starting a node on a separate network.
func tryStart(t *testing.T, cfg boot.Config) error {
	cfg.Network = memnet.Ports{Net: new(memnet.Net)}
	n, err := boot.Start(cfg)
	if err == nil {
		n.Stop(t.Context())
	}
	return err
}

// writePKI writes the directories "node" and "client" for --tls. The certificate called short
// lasts for a year, and the others for ten. Each call uses the same keys.
func writePKI(t *testing.T, dir string, from time.Time, short string) {
	keyOf := func(name string) ed25519.PrivateKey {
		seed := sha256.Sum256([]byte(name))
		return ed25519.NewKeyFromSeed(seed[:])
	}
	issue := func(name, issuer string) []byte {
		c := &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
			NotBefore: from, NotAfter: from.Add(10 * year),
			IsCA: issuer == "root", BasicConstraintsValid: true,
		}
		if name == short {
			c.NotAfter = from.Add(year)
		}
		if name == "node" {
			c.IPAddresses = []net.IP{net.ParseIP(memnet.Host + "1")}
		}
		parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
		raw, err := x509.CreateCertificate(rand.Reader, c, parent, keyOf(name).Public(), keyOf(issuer))
		must(t, err)
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw})
	}
	for _, owner := range []string{"node", "client"} {
		secret, err := x509.MarshalPKCS8PrivateKey(keyOf(owner))
		must(t, err)
		must(t, os.MkdirAll(filepath.Join(dir, owner), 0o700))
		for name, data := range map[string][]byte{
			"tls.key": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
			"tls.crt": append(issue(owner, "intermediate"), issue("intermediate", "root")...),
			"ca.crt":  issue("root", "root"),
		} {
			must(t, os.WriteFile(filepath.Join(dir, owner, name), data, 0o600))
		}
	}
}
