package httpsession

import (
	"context"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	doozerpb "github.com/doozer-store/doozer/proto"
)

func TestMarks(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		opened := n.want(t, 201, `POST /v1/sessions {"mark":"m0"}`)
		id := opened.Session
		if opened.LastsMs != 13500 {
			t.Errorf("%+v", opened)
		}
		const put = `PUT /v1/locks/a {"session":%q,"mark":"m1","after":["m0"]}`
		first := n.want(t, 200, put, id)
		rev := st.Rev()
		if retry := n.want(t, 200, put, id); retry.Token != first.Token || retry.LastsMs != opened.LastsMs || st.Rev() != rev {
			t.Errorf("the retry of %+v returned %+v, or wrote", first, retry)
		}
		n.want(t, 200, "DELETE /v1/locks/a?session=%s&mark=m2&after=m0,m1", id)
		n.fails(t, doozerpb.Code_NOENT, put, id) // delayed
		if left := st.Files("/lock/a/e/*"); len(left) > 0 {
			t.Errorf("a delayed request created %v", left)
		}
		n.want(t, 200, "PUT /v1/sessions/%s", id) // keeps the mark
		n.want(t, 200, `PUT /v1/sessions/%s {"mark":"m4","after":["m2","m3"]}`, id)
		n.fails(t, doozerpb.Code_NOENT, `PUT /v1/sessions/%s {"mark":"clone","after":["m2"]}`, id)
	})
}

func TestCloseSession(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		for i := range 200 {
			n.want(t, 200, `PUT /v1/locks/a/%d {"session":%q}`, i, id)
		}
		const join = `PUT /v1/services/web {"session":%q,"place":%d,"addr":"h:80"}`
		for i := range maxInstances {
			n.want(t, 200, join, id, i+1)
		}
		n.fails(t, doozerpb.Code_TOO_LARGE, join, id, maxInstances+1)
		st.Del("/service/web/" + id + "-1")
		for _, want := range []float64{200 + maxInstances, 0} {
			if r := n.want(t, 200, "DELETE /v1/sessions/%s", id); r.Released != want || len(st.Files("/**")) > 0 {
				t.Errorf("%+v; %d files remain", r, len(st.Files("/**")))
			}
		}
		n.fails(t, doozerpb.Code_NOENT, "PUT /v1/sessions/%s", id)
	})
}

func TestSessionsOfOthers(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		ann := n.send(context.WithValue(t.Context(), identityKey{}, "ann"), "POST /v1/sessions").Session
		if f := st.Files(session.PathOf(ann)); len(f) != 1 || f[0].Message != "for ann" {
			t.Errorf("%+v", f)
		}
		for _, id := range []string{ann, goSession(t, st).ID()} {
			for _, request := range []string{
				"PUT /v1/sessions/%s", "DELETE /v1/sessions/%s",
				`PUT /v1/locks/a {"session":%q}`, "GET /v1/locks/a?session=%s", "DELETE /v1/locks/a?session=%s",
				`PUT /v1/services/a {"session":%q,"addr":"h:80"}`, "DELETE /v1/services/a?session=%s",
			} {
				n.fails(t, doozerpb.Code_DENIED, request, id)
			}
		}
	})
}

func TestRestoreEndsSessions(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		n.want(t, 200, `PUT /v1/locks/a {"session":%q}`, id)
		st.Restore(st.Rev())
		n.fails(t, doozerpb.Code_NOENT, "PUT /v1/sessions/%s", id)
		n.fails(t, doozerpb.Code_NOENT, "GET /v1/locks/a?session=%s", id)
		n.want(t, 200, "DELETE /v1/sessions/%s", id)
		n.want(t, 200, `PUT /v1/locks/a {"session":%q}`, n.open(t))
	})
}

func TestBadRequests(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		n.want(t, 200, `PUT /v1/locks/rw {"session":%q,"mode":"read"}`, id)
		rev := st.Rev()
		for request, want := range map[string]string{
			`POST /v1/sessions {"ttl_ms":999}`:                           "from 1000 to 3600000",
			`POST /v1/sessions {"ttl_ms":3600001}`:                       "from 1000 to 3600000",
			`POST /v1/sessions {"ttl":5}`:                                `unknown field "ttl"`,
			`POST /v1/sessions {"ttl_ms":"5s"}`:                          "ttl_ms has the wrong type (string)",
			`POST /v1/sessions []`:                                       "the body has the wrong type (array)",
			`POST /v1/sessions ttl_ms=5000`:                              "not a valid request",
			`POST /v1/sessions {}{}`:                                     "text after",
			`POST /v1/sessions {"mark":"a,b"}`:                           "no comma",
			`POST /v1/sessions {"who":"LONG"}`:                           "at most 1024 bytes",
			`PUT /v1/sessions/*`:                                         "not the id of a session",
			`DELETE /v1/sessions/null`:                                   "not the id of a session",
			`PUT /v1/locks/a`:                                            "not the id of a session",
			`GET /v1/locks/a?wait_ms=1000`:                               "not the id of a session",
			`GET /v1/locks/a?session=ID&place=x`:                         "use a whole number",
			`GET /v1/locks/a?session=ID&wait_ms=-1`:                      "a number from 0",
			`GET /v1/locks/**`:                                           "glob character",
			`PUT /v1/locks/ {"session":"ID"}`:                            "empty",
			`PUT /v1/locks/a/e {"session":"ID"}`:                         "reserved",
			`PUT /v1/locks/../app {"session":"ID"}`:                      "'..'",
			`PUT /v1/locks/a {"session":"ID","place":-1}`:                "a number from 1",
			`PUT /v1/locks/a {"session":"ID","limit":1001}`:              "between 1 and 1000",
			`PUT /v1/locks/a {"session":"ID","mode":"semaphore"}`:        "a mutex with a limit",
			`PUT /v1/locks/a {"session":"ID","mode":"read","limit":2}`:   "can't have a limit",
			`PUT /v1/locks/a {"session":"ID","value":"x"}`:               "only an election",
			`PUT /v1/locks/rw {"session":"ID","mode":"write"}`:           "another mode",
			`PUT /v1/services/a/b {"session":"ID","addr":"h:80"}`:        "slash",
			`PUT /v1/services/web {"session":"ID","addr":"h"}`:           "not host:port",
			`PUT /v1/services/web {"session":"ID","meta":{"weight":10}}`: "wrong type (number)",
		} {
			r := n.send(t.Context(), "%s", strings.NewReplacer("ID", id, "LONG", strings.Repeat("x", maxText+1)).Replace(request))
			if r.code != doozerpb.Code_BAD_REQUEST && r.code != doozerpb.Code_BAD_PATH || !strings.Contains(r.detail, want) {
				t.Errorf("%s: %v: %s; want %q", request, r.code, r.detail, want)
			}
		}
		if st.Rev() != rev {
			t.Errorf("a bad request has written: %v", st.Log())
		}
	})
}
