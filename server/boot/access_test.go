package boot

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/ctl"
)

// TestMetricsByToken checks that a client without a certificate sees the metrics if
// a rule allows it, and no other protected page.
func TestMetricsByToken(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	if err := keys.Init(dir, key, []keys.Member{{Name: "a", Host: "127.0.0.1", Client: "127.0.0.1:1", Peer: "127.0.0.1:2"}}); err != nil {
		t.Fatal(err)
	}
	n, err := Start(Config{
		NodeFile: filepath.Join(dir, keys.NodeFile("a")), DataDir: filepath.Join(dir, "data"),
		Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "0.0.0.0:0",
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop(t.Context())
	db, err := client.Open(t.Context(), "doozer:?ca="+n.Addr()+"&key="+key)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	rule := "token " + access.HashToken("secret") + "\nread /ctl/metrics\n"
	if _, err := db.Set(t.Context(), access.Dir+"/prometheus", []byte(rule)); err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(n.WebAddr())
	// The tests of package keys check the node's certificate.
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	for _, c := range []struct {
		path, token string
		want        int
	}{
		{"/metrics", "secret", http.StatusOK},
		{"/metrics", "guess", http.StatusForbidden},
		{"/debug/pprof/cmdline", "secret", http.StatusForbidden},
		{"/", "secret", http.StatusOK}, // the page contains no data of the store
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://127.0.0.1:"+port+c.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+c.token)
		r, err := web.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = r.Body.Close()
		if r.StatusCode != c.want {
			t.Errorf("%s with the token %q: %s, want %d", c.path, c.token, r.Status, c.want)
		}
	}
}

// TestKeyOfNode checks that the key of a node has all rights only while the node is
// a member. Before and after that, the key can only be used to join.
func TestKeyOfNode(t *testing.T) {
	need.Slow(t)
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	a := keys.Member{Name: "a", Host: "127.0.0.1", Client: loopback.Addr(t), Peer: loopback.Addr(t)}
	if err := keys.Init(dir, key, []keys.Member{a}); err != nil {
		t.Fatal(err)
	}
	path, err := keys.AddNode(dir, keys.Member{Name: "b", Host: "127.0.0.1", Client: loopback.Addr(t)})
	if err != nil {
		t.Fatal(err)
	}
	first, err := Start(Config{NodeFile: filepath.Join(dir, keys.NodeFile("a")), DataDir: filepath.Join(dir, "a"), Web: "false"})
	if err != nil {
		t.Fatal(err)
	}
	defer first.Stop(t.Context())
	target := "doozer:?ca=" + first.Addr() + "&key="
	open := func(key string) *client.Client {
		t.Helper()
		db, err := client.Open(t.Context(), target+key, client.WithoutWait())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		return db
	}
	operator, b := open(key), open(path)
	if _, err := operator.Set(t.Context(), "/secret", []byte("x")); err != nil {
		t.Fatal(err)
	}
	refused := func(err error) bool {
		return errors.Is(err, client.ErrDenied) && strings.Contains(err.Error(), "node b is not a member")
	}
	if _, err := client.Open(t.Context(), target+path); !refused(err) {
		t.Fatalf("the key of b opens a client before b has joined: %v", err)
	}
	second, err := Start(Config{NodeFile: path, DataDir: filepath.Join(dir, "b"), PeerListen: "127.0.0.1:0", Web: "false"})
	if err != nil {
		t.Fatal(err)
	}
	poll.Retry(t, "the key of b reads a file", func() error {
		_, err := b.Get(t.Context(), "/secret")
		return err
	})
	if _, err := operator.WishMembers(t.Context(), client.MembersWish{Remove: "b"}); err != nil {
		t.Fatal(err)
	}
	<-second.Done()
	second.Stop(t.Context())
	poll.Until(t, "a has removed b", func() bool { return !ctl.IsMember(first.consensus.Members(), second.id.ID) })
	if _, err := b.Get(t.Context(), "/secret"); !refused(err) {
		t.Errorf("the key of b reads a file: %v", err)
	}
}
