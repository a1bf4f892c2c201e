package boot

import (
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/server/access"
)

// TestWebSessionRights sends every request for sessions, locks and services with
// every kind of rule. The node has all rights, so only its check protects the files.
func TestWebSessionRights(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	if err := keys.Init(dir, key, []keys.Member{{Name: "a", Host: "127.0.0.1", Client: "127.0.0.1:1", Peer: "127.0.0.1:2"}}); err != nil {
		t.Fatal(err)
	}
	n, err := Start(Config{NodeFile: filepath.Join(dir, keys.NodeFile("a")), DataDir: filepath.Join(dir, "a"), Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop(t.Context())
	db, err := client.Open(t.Context(), "doozer:?ca="+n.Addr()+"&key="+key)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	send := func(token, request string) (status int, body []byte) {
		method, rest, _ := strings.Cut(request, " ")
		path, content, _ := strings.Cut(rest, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.WebAddr()+"/v1/"+path, strings.NewReader(content))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
		r, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		body, _ = io.ReadAll(r.Body)
		return r.StatusCode, body
	}
	requests := []string{
		"PUT sessions/ID",
		`PUT locks/a {"session":"ID"}`, "GET locks/a?session=ID", "DELETE locks/a?session=ID", "GET locks/a",
		`PUT locks/b {"session":"ID"}`, "GET locks/b",
		`PUT services/web {"session":"ID","addr":"h:80"}`, "DELETE services/web?session=ID", "GET services/web",
		"DELETE sessions/ID",
	}
	// Each letter is for one request above: y if it is allowed.
	for name, c := range map[string]struct{ rule, allowed string }{
		"stranger": {"", "-----------"},
		"reader":   {"read /**", "----y-y--y-"},
		"session":  {"session", "y---------y"},
		"locker":   {"lock a", "yyyyy-----y"},
		"writer":   {"write /lock/a/**", "yyyyy-----y"},
		"service":  {"write /service/web/**", "y------yyyy"},
		"except":   {"write /**\nexcept /lock/a/e/*\nexcept /service/**", "y----yy---y"},
		"root":     {"admin", "yyyyyyyyyyy"},
	} {
		if c.rule != "" {
			if _, err := db.Set(t.Context(), access.Dir+"/"+name, []byte("token "+access.HashToken(name)+"\n"+c.rule+"\n")); err != nil {
				t.Fatal(err)
			}
		}
		s := struct{ Session string }{strings.Repeat("0", 32)}
		if status, body := send(name, "POST sessions"); (status == 201) != (c.allowed[0] == 'y') || json.Unmarshal(body, &s) != nil {
			t.Fatalf("%s opens a session: %d, %s", name, status, body)
		}
		for i, request := range requests {
			want := map[byte]int{'y': 200, '-': 403}[c.allowed[i]]
			if status, body := send(name, strings.ReplaceAll(request, "ID", s.Session)); status != want {
				t.Errorf("%s: %s: %d, %s; want %d", name, request, status, body, want)
			}
		}
	}
}
