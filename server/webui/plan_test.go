package webui_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/access"
)

// askPlan requests a plan. token may be empty.
func askPlan(t *testing.T, c *doozertest.Cluster, token, query string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), "GET", c.Nodes()[0].URL()+"/v1/plan?"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := c.HTTPClient().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

// getPlan returns the status and the body of the response to askPlan.
func getPlan(t *testing.T, c *doozertest.Cluster, token, query string) (int, string) {
	t.Helper()
	res := askPlan(t, c, token, query)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(body)
}

// TestPlanHasCallersRights checks that no plan shows a file that its caller may not read, and
// that plans change nothing.
func TestPlanHasCallersRights(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		w := newWorld(&browser{t: t}, c)
		for name, rule := range map[string]string{
			"all": "write /**", "most": "write /**\nexcept /app/secret", "other": "write /other/**", "revoked": "write /**", "reader": "read /**",
		} {
			w.set(access.Dir+"/"+name, rule+"\ntoken "+access.HashToken(name)+"\n")
		}
		good := w.transact("/app/open=1 /app/secret=1")
		bad := w.transact("/app/open=2 /app/secret=2")
		if status, body := getPlan(t, c, "revoked", fmt.Sprint("undo=", bad)); status != http.StatusOK {
			t.Fatalf("before the revocation: %d %s", status, body)
		}
		last := w.txn("", client.DelOp(access.Dir+"/revoked"))
		queries := []string{
			fmt.Sprint("undo=", bad), fmt.Sprint("mine&undo=", bad), fmt.Sprint("path=/app&mine&undo=", bad), fmt.Sprint("path=/app&to=", good),
		}
		for token, want := range map[string]string{ // for each query: the status or a refusal, or the files
			"all":     "open+secret open+secret open+secret open+secret",
			"most":    "refused open open open",
			"reader":  "refused   refused",
			"other":   "refused refused 403 403",
			"revoked": "403 403 403 403",
			"":        "403 403 403 403",
		} {
			var got []string
			for _, query := range queries {
				status, body := getPlan(t, c, token, query)
				if strings.Contains(body, "secret") && token != "all" && token != "reader" {
					t.Errorf("%s, %s: %s", token, query, body)
				}
				got = append(got, outcome(status, body))
			}
			if strings.Join(got, " ") != want {
				t.Errorf("the token %q gets %q, want %q", token, got, want)
			}
		}
		if rev, err := w.db.Rev(t.Context()); rev != last || err != nil {
			t.Errorf("the store is at rev %d, %v; want %d", rev, err, last)
		}
	})
}

// TestPlansCountInQuota uses a node of 512 MiB, where the requests of an identity have 32 MiB.
func TestPlansCountInQuota(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "512MiB")
	doozertest.Run(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		w := newWorld(&browser{t: t}, c)
		for _, name := range []string{"ann", "bob"} {
			w.set(access.Dir+"/"+name, "write /**\ntoken "+access.HashToken(name)+"\n")
		}
		fill := func(letter string) int64 {
			var ops []client.Op
			for i := range 7 {
				ops = append(ops, client.SetOp(fmt.Sprint("/app/", i), []byte(strings.Repeat(letter, 1<<20))))
			}
			return w.txn("", ops...)
		}
		good, bad := fill("a"), fill("b")
		// This holds the values before and after the rev, and the current ones.
		if _, body := getPlan(t, c, "ann", fmt.Sprint("undo=", bad)); !strings.Contains(body, "too large for the page") {
			t.Errorf("a plan of 21 MiB: %.100s", body)
		}
		revert := fmt.Sprint("path=/app&to=", good)
		unread := []*http.Response{askPlan(t, c, "ann", revert), askPlan(t, c, "ann", revert)}
		for token, want := range map[string]int{"ann": http.StatusTooManyRequests, "bob": http.StatusOK} {
			if status, body := getPlan(t, c, token, revert); status != want {
				t.Errorf("%s, beside two plans of ann: %d %.100s, want %d", token, status, body, want)
			}
		}
		for _, res := range unread {
			_, err := io.Copy(io.Discard, res.Body)
			w.check(errors.Join(err, res.Body.Close()))
		}
		if status, body := getPlan(t, c, "ann", revert); status != http.StatusOK || len(body) < 7<<20 {
			t.Errorf("after these plans: %d %.100s", status, body)
		}

		// These plans would use up the memory together, before any of them is complete.
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				if status, body := getPlan(t, c, "ann", fmt.Sprint("undo=", bad)); !strings.Contains(body, "too large for the page") {
					t.Errorf("one of 8 plans at once: %d %.100s", status, body)
				}
			})
		}
		wg.Wait()
	})
}

// outcome abridges a response.
func outcome(status int, body string) string {
	if status != http.StatusOK {
		return fmt.Sprint(status)
	}
	if strings.Contains(body, `"refusal"`) {
		return "refused"
	}
	var names []string
	for _, step := range strings.Split(body, `{"path":"/app/`)[1:] {
		name, _, _ := strings.Cut(step, `"`)
		names = append(names, name)
	}
	return strings.Join(names, "+")
}
