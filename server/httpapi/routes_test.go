package httpapi

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// TestDocumentHasEveryRoute checks that openapi.json contains exactly the routes
// that are public, with their parameters.
func TestDocumentHasEveryRoute(t *testing.T) {
	var doc struct {
		Paths map[string]map[string]struct {
			Parameters []struct {
				Ref string `json:"$ref"`
			}
		}
		Components struct {
			Parameters map[string]struct{ Name, In string }
		}
	}
	if err := json.Unmarshal(openAPI, &doc); err != nil {
		t.Fatal(err)
	}
	documented := map[string][]string{}
	for path, methods := range doc.Paths {
		for method, o := range methods {
			query := []string{}
			for _, p := range o.Parameters {
				x, ok := doc.Components.Parameters[strings.TrimPrefix(p.Ref, "#/components/parameters/")]
				if !ok {
					t.Errorf("%s %s: %s does not exist", method, path, p.Ref)
				}
				if x.In == "query" {
					query = append(query, x.Name)
				}
			}
			documented[strings.ToUpper(method)+" "+path] = query
		}
	}
	for _, r := range routes {
		if r.private {
			continue
		}
		name := r.method + " " + r.path
		if query, ok := documented[name]; !ok || !slices.Equal(query, append([]string{}, r.query...)) {
			t.Errorf("%s has the parameters %q; the document has %q (documented: %v)", name, r.query, query, ok)
		}
		delete(documented, name)
	}
	if len(documented) > 0 {
		t.Errorf("the document has unknown routes: %v", slices.Collect(maps.Keys(documented)))
	}
}

// TestEveryCodeHasAStatus also checks that only an unknown outcome has status 504.
func TestEveryCodeHasAStatus(t *testing.T) {
	for n, name := range doozerpb.Code_name {
		if int(n) >= len(statuses) || statuses[n] == 0 {
			t.Errorf("%s has no status", name)
		} else if (statuses[n] == http.StatusGatewayTimeout) != (n == int32(doozerpb.Code_UNKNOWN_OUTCOME)) {
			t.Errorf("%s has status %d", name, statuses[n])
		}
	}
}

func TestHosts(t *testing.T) {
	h := New(Config{Hosts: []string{"h1.corp.example", "", "127.0.0.1"}})
	for host, want := range map[string]bool{
		"127.0.0.1:8000": true, "10.0.0.7": true, "[::1]:8000": true, "[fe80::1]": true, "localhost:8000": true, "app.localhost": true,
		"h1:8000": true, "H1.Corp.Example:8000": true, "h1.corp.example.": true, "": true,
		"doozer.default.svc.cluster.local:8000": true, "a.b.svc": true, "doozer.internal": true, "cluster.local": false,
		"h2.corp.example": false, "example.com:8000": false, "127.0.0.1.example.com": false, "1.2.3": false, "localhost.example.com": false,
	} {
		if got := h.isOwnHost(host); got != want {
			t.Errorf("%q: %v", host, got)
		}
	}
}

func TestEventIDs(t *testing.T) {
	for _, c := range []struct {
		text string
		want eventID
	}{
		{"0", eventID{}}, {"812", eventID{rev: 812}}, {"812.283914", eventID{rev: 812, store: 283914}},
		{"812-2", eventID{rev: 812, epoch: 2}},
	} {
		if id, ok := parseID(c.text); !ok || id != c.want || id.String() != c.text {
			t.Errorf("%q: %+v, %v, %s", c.text, id, ok, id)
		}
	}
	for _, text := range []string{"", "a", "1-", "1-0", "-1", "1.", "1.0", ".1", "1.2-3", "1-2.3", "1.-2", "+1", "1e3", "9223372036854775807"} {
		if id, ok := parseID(text); ok {
			t.Errorf("%q is valid: %+v", text, id)
		}
	}
}

// TestIDsOfOtherStores checks that a store recognizes its own event ids, and
// rejects the ids of a new store, a restored store and a store with more changes.
func TestIDsOfOtherStores(t *testing.T) {
	header := func(cluster string, epoch uint64, history string, rev int64) *doozerpb.Header {
		return &doozerpb.Header{ClusterId: []byte(cluster), Epoch: epoch, History: []byte(history), Rev: rev}
	}
	own := header("cluster", 2, "history", 812)
	number := storeNumber(own)
	if number < 100_000 || number >= 500_000 {
		t.Errorf("the number of the store is %d", number)
	}
	for _, c := range []struct {
		name string
		id   eventID
		now  *doozerpb.Header
		want bool
	}{
		{"the same store", eventID{rev: 812, store: number}, own, true},
		{"a new cluster", eventID{rev: 812, store: number}, header("another", 2, "history", 900), false},
		{"a new epoch", eventID{rev: 812, store: number}, header("cluster", 3, "history", 900), false},
		{"a new history", eventID{rev: 812, store: number}, header("cluster", 2, "another", 900), false},
		{"a new cluster without an id", eventID{rev: 2, store: number}, header("", 0, "", 2), false},
		{"a new cluster without an epoch", eventID{rev: 2, epoch: 2}, header("", 0, "", 2), false},
		{"from before the cluster had an id", eventID{rev: 2}, own, true},
		{"only a rev", eventID{rev: 812}, own, true},
		{"only a rev, too high", eventID{rev: 813}, own, false},
		{"the epoch", eventID{rev: 812, epoch: 2}, own, true},
		{"another epoch", eventID{rev: 812, epoch: 1}, own, false},
	} {
		if got := c.id.mayBeOf(c.now); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
