package httpsession

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
)

// A caller may have written its session itself. The node acts only on the instances that are its own.
func TestForgedSession(t *testing.T) {
	var many []string
	for i := range 2 * maxInstances {
		many = append(many, fmt.Sprintf("/service/s%d/ID-1", i))
	}
	for name, row := range map[string]struct {
		instances []string
		message   string // with which they were written
		want      int    // number of reapers, and of deleted files
	}{
		"own":              {[]string{"/service/a/ID-1"}, "for eve", 1},
		"too many":         {many, "for eve", maxInstances},
		"by hand":          {[]string{"/service/a/ID-5432"}, "", 0},
		"another identity": {[]string{"/service/a/ID-1"}, "for ann", 0},
		"other paths":      {[]string{"/app/db", "/app/a/ID-1", "/service/a/b/ID-1", "/service/a/x", "/service/a/ID-x"}, "for eve", 0},
		"globs":            {[]string{"/service/?/ID-1", "/service/a/ID-*"}, "for eve", 0},
	} {
		t.Run(name, func(t *testing.T) {
			fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
				n := startNode(t, st)
				ctx := context.WithValue(t.Context(), identityKey{}, "eve")
				id := n.send(ctx, "POST /v1/sessions").Session
				f := sessionFile{path: session.PathOf(id)}
				if err := json.Unmarshal(st.Files(f.path)[0].Value, &f.sessionRecord); err != nil {
					t.Fatal(err)
				}
				for _, path := range row.instances {
					path = strings.Replace(path, "ID", id, 1)
					f.Instances = append(f.Instances, path)
					_, _ = n.client.Set(ctx, path, nil, client.Message(row.message)) // fails for a glob
				}
				st.Set(f.path, string(f.write().Value))
				others := len(st.Files("/**")) - 1

				if r := n.send(ctx, "PUT /v1/sessions/%s", id); r.status != 200 {
					t.Fatalf("heartbeat: %+v", r)
				}
				n.instanceReapers.mu.Lock()
				reapers := len(n.instanceReapers.running)
				n.instanceReapers.mu.Unlock()
				if r := n.send(ctx, "DELETE /v1/sessions/%s", id); r.status != 200 {
					t.Fatalf("close: %+v", r)
				}
				if deleted := others - len(st.Files("/**")); reapers != row.want || deleted != row.want {
					t.Errorf("the node has watched %d services and deleted %d files, want %d", reapers, deleted, row.want)
				}
			})
		})
	}
}

// The check of an instance adds no read to each heartbeat.
func TestHeartbeatReadsNoInstance(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		n.want(t, 200, `PUT /v1/services/web {"session":%q,"addr":"h:1"}`, id)
		synctest.Wait()
		before := st.Count().Gets
		n.want(t, 200, "PUT /v1/sessions/%s", id)
		if reads := st.Count().Gets - before; reads != 1 {
			t.Errorf("a heartbeat takes %d reads", reads)
		}
	})
}
