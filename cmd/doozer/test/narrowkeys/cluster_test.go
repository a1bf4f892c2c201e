package narrowkeys

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	accessverbs "github.com/doozer-store/doozer/cmd/doozer/internal/access"
	"github.com/doozer-store/doozer/cmd/doozer/internal/bulk"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/lock"
	"github.com/doozer-store/doozer/cmd/doozer/internal/redis"
	"github.com/doozer-store/doozer/cmd/doozer/internal/services"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/boot"
)

var doozer = clitest.Of(accessverbs.Register, bulk.Register, lock.Register, redis.Register, services.Register)

type object = map[string]any

// cluster is a secured cluster of three nodes in simulated time. DB is the administrator's client.
type cluster struct {
	*clitest.Node
	t     *testing.T
	nodes []*doozertest.Node
	web   *http.Client
}

func simulate(t *testing.T, configure func(*boot.Config), f func(c *cluster)) {
	need.NoRace(t, "one goroutine sends nearly all requests")
	options := doozertest.Options{Nodes: 3, Keys: true, Etcd: true, Configure: configure}
	doozer.OnCluster(t, options, func(t *testing.T, n *clitest.Node) {
		n.Addr = n.Cluster.URI()
		f(&cluster{n, t, n.Cluster.Nodes(), n.Cluster.HTTPClient()})
	})
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// await waits until problem returns "".
func (c *cluster) await(problem func() string) {
	c.t.Helper()
	for start := time.Now(); ; time.Sleep(5 * time.Second) {
		text := problem()
		if text == "" {
			return
		}
		if time.Since(start) > 5*time.Minute {
			c.t.Error(text)
			return
		}
	}
}

// files returns the files that match glob.
func (c *cluster) files(glob string) (list []client.File) {
	for f, err := range c.DB.Walk(c.t.Context(), glob) {
		c.check(err)
		list = append(list, f)
	}
	return list
}

// identity has a key file. Its name is also its access token.
type identity struct {
	name        string
	keyFile     string
	credentials string // lines of its rule
}

func (c *cluster) addIdentity(name, rights string) *identity {
	c.t.Helper()
	id := &identity{name: name, keyFile: filepath.Join(c.t.TempDir(), "key")}
	if inv := c.Do("", "access", "add", name, "--read", "/nothing", "--out", id.keyFile); inv.Status != 0 {
		c.t.Fatal(inv.Stderr.String())
	}
	rule := c.files(access.Dir + "/" + name)[0]
	id.credentials = string(rule.Value) + "\ntoken " + access.HashToken(name) + "\n"
	c.grant(id, rights)
	return id
}

// grant replaces the rights of an identity.
func (c *cluster) grant(id *identity, rights string) {
	c.t.Helper()
	c.Write(c.t, access.Dir+"/"+id.name, id.credentials+rights)
}

// open returns a client that stays at the node n.
func (c *cluster) open(id *identity, n *doozertest.Node) *client.Client {
	c.t.Helper()
	target := url.Values{"ca": {n.Addr()}, "key": {id.keyFile}, "stay": {"named"}}
	db, err := client.Open(c.t.Context(), "doozer:?"+target.Encode(), c.Options...)
	c.check(err)
	c.t.Cleanup(func() { db.Close() })
	return db
}

// request sends a request such as "PUT /v1/locks/a" to the web port, or one for /v3 to the etcd port.
// It returns the status, or 0 if no response began, and as much of the body as has arrived.
func (c *cluster) request(ctx context.Context, id *identity, n *doozertest.Node, line string, body any) (int, string) {
	method, path, _ := strings.Cut(line, " ")
	base := n.URL()
	if strings.HasPrefix(path, "/v3/") {
		base = "http://" + n.EtcdAddr()
	}
	var content []byte
	if body != nil {
		content, _ = json.Marshal(body)
	}
	req, err := http.NewRequestWithContext(ctx, method, base+path, bytes.NewReader(content))
	if err != nil {
		return 0, err.Error()
	}
	req.Header.Set("Authorization", "Bearer "+id.name)
	res, err := c.web.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(text)
}

// mustRequest sends a request that must succeed to the first node, and returns the session in the
// response, if any.
func (c *cluster) mustRequest(id *identity, line string, body any) string {
	c.t.Helper()
	status, text := c.request(c.t.Context(), id, c.nodes[0], line, body)
	if status/100 != 2 {
		c.t.Fatalf("%s by %s: %s", line, id.name, text)
	}
	var response struct{ Session string }
	c.check(json.Unmarshal([]byte(text), &response))
	return response.Session
}

// create returns the transaction that creates a file.
func create(path, value string) client.Txn {
	return client.Txn{If: []client.Cond{client.Missing(path)}, Do: []client.Op{client.SetOp(path, []byte(value))}}
}
