package narrowkeys

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session/liveness"
)

// rules has the rights of each key, and the files that it may change besides its sessions and leases.
var rules = []struct{ rights, files string }{
	{"session", `^$`},
	{"lock mine\nlock mine/run", `^/lock/mine/`},
	{"write /lock/mine/**\nwrite /etcd/mine/**", `^/(lock|etcd)/mine/`},
	{"session\nwrite /service/mine/*\nwrite /barrier/mine/*\nwrite /flag-seen/mine/*", `^/(service|barrier|flag-seen)/mine/`},
	{"write /queue/mine/**\nwrite /once/mine\nwrite /sequence/mine", `^/(queue|once|sequence)/mine`},
	{"session\nwrite /redis/mine/**", `^/redis/mine/`},
}

// markup would end a directive of a proxy, and clear a terminal. It is encoded for JSON.
const markup = `x; } server { \u001b[2J`

// key is an identity with narrow rights that sends whatever it likes.
type key struct {
	*identity
	rights   string
	files    *regexp.Regexp
	clients  []*client.Client // one for each node
	sessions []string         // ids that it has used for itself
}

func (w *world) addKeys() {
	for i, rule := range rules {
		k := &key{identity: w.addIdentity(fmt.Sprint("key", i), rule.rights), rights: rule.rights, files: regexp.MustCompile(rule.files)}
		for _, n := range w.nodes {
			k.clients = append(k.clients, w.open(k.identity, n))
		}
		w.keys = append(w.keys, k)
	}
}

// plantForgeries writes files that only nodes of version 0.4.0 accept from the keys.
func (w *world) plantForgeries() {
	for i, k := range w.keys {
		k.sessions = []string{w.newID()}
		if i == 0 {
			k.sessions = []string{machineID}
		}
		files := []sample{webSession.fill("ID", k.sessions[0], "WHO", k.name, "TTL", "0", "PATH", pick(w, w.paths...))}
		for _, id := range w.living {
			files = append(files, entry.fill("ID", id), redisNode.fill("ID", id))
		}
		w.grant(k.identity, k.rights+"\nwrite /session/**")
		for j, f := range files {
			if j == 0 || k.files.MatchString(f.path) {
				_, err := k.clients[0].Txn(w.t.Context(), create(f.path, f.value))
				if len(w.files(f.path)) == 0 {
					w.t.Fatal(err)
				}
			}
		}
		w.grant(k.identity, k.rights)
	}
}

// attack lasts long enough for the sweep to begin.
func (w *world) attack() {
	for _, k := range w.keys {
		w.send(k, "PUT /v1/sessions/"+k.sessions[0], nil)
		w.send(k, "DELETE /v1/sessions/"+k.sessions[0], nil)
	}
	w.breakLocks()
	moves := []func(*key){w.forge, w.forge, w.forge, w.forgeWebSession, w.revive, w.overwrite, w.useWeb, w.useWeb, w.useEtcd, w.read}
	for i := range 1000 {
		pick(w, moves...)(pick(w, w.keys...))
		if i%20 == 0 {
			w.watch(pick(w, w.keys...))
			w.administer(i / 20)
		}
		time.Sleep(70 * time.Millisecond)
	}
}

func pick[T any](w *world, list ...T) T { return list[w.rng.IntN(len(list))] }

func (w *world) newID() string { return fmt.Sprintf("%016x%016x", w.rng.Uint64(), w.rng.Uint64()) }

// anyID returns the id of a session, which is the newest one of k in half of the calls.
func (w *world) anyID(k *key) string {
	other := pick(w, slices.Concat(w.living, w.dead, []string{w.newID(), pick(w, pick(w, w.keys...).sessions...)})...)
	return pick(w, k.sessions[len(k.sessions)-1], other)
}

func (w *world) anyName() string {
	return pick(w, "mine", pick(w, "mine", "theirs", "theirs-web", "theirs-live", "dead", "t*", "mine/../theirs"))
}

// alter fills a sample with the given pairs, and with random names and values.
func (w *world) alter(k *key, s sample, pairs ...string) sample {
	return s.fill(append(pairs,
		"NAME", w.anyName(), "ID", w.anyID(k), "WHO", pick(w, k.name, k.name, victim),
		"TTL", pick(w, "0", "-1", "1000", "15000"), "NUMBER", pick(w, "1", "2", "-1", "9007199254740991"),
		"PATH", pick(w, pick(w, w.paths...), "/**/x"), "TEXT", pick(w, "a", markup))...)
}

// forge writes an altered sample, usually with a key that may write it.
func (w *world) forge(k *key) {
	s := pick(w, entry, instance, plainSession, pick(w, samples...), pick(w, samples...), pick(w, samples...))
	for _, other := range w.keys {
		if other.files.MatchString(s.fill().path) && w.rng.IntN(4) > 0 {
			k = other
		}
	}
	s = w.alter(k, s)
	if w.rng.IntN(10) == 0 && !strings.HasPrefix(s.path, liveness.Dir) { // such a session lasts an hour
		s.value = s.value[:w.rng.IntN(len(s.value))]
	}
	w.change(k, client.SetOp(s.path, []byte(s.value)))
}

// forgeWebSession writes a session of the HTTP API, and asks a node to act on it.
func (w *world) forgeWebSession(k *key) {
	id := pick(w, w.newID(), w.anyID(k))
	s := w.alter(k, webSession, "ID", id)
	w.change(k, client.SetOp(s.path, []byte(s.value)))
	w.send(k, pick(w, "PUT", "DELETE")+" /v1/sessions/"+id, nil)
}

// revive replaces a session of the victim by a kept session.
func (w *world) revive(k *key) {
	s := plainSession.fill("ID", pick(w, slices.Concat(w.dead, w.living)...), "TTL", "0")
	w.change(k, client.DelOp(s.path))
	w.change(k, client.SetOp(s.path, []byte(s.value)))
}

func (w *world) overwrite(k *key) {
	path := pick(w, w.paths...)
	w.change(k, pick(w, client.DelOp(path), client.SetOp(path, nil), client.SetOp(path+"/x", nil)))
}

// change sends an operation over gRPC or HTTP, usually with a condition that holds.
func (w *world) change(k *key, op client.Op) {
	cond, webCond := client.Missing(op.Path), object{"path": op.Path, "missing": true}
	if f, err := w.DB.Get(w.t.Context(), op.Path); err == nil {
		rev := pick(w, f.Rev, f.Rev, f.Rev, f.Rev-1, f.Rev+1000)
		cond, webCond = client.Unchanged(op.Path, rev), object{"path": op.Path, "rev": rev}
	}
	message := pick(w, "", "for "+victim, "session expired")
	if w.rng.IntN(2) == 0 {
		_, err := pick(w, k.clients...).Txn(w.t.Context(), client.Txn{If: []client.Cond{cond}, Do: []client.Op{op}, Message: message})
		w.checkResponse(k, "a write of "+op.Path, fmt.Sprint(err))
		return
	}
	webOp := object{"set": op.Path, "value": string(op.Value)}
	if op.Del {
		webOp = object{"del": op.Path}
	}
	w.send(k, "POST /v1/txn", object{"if": []any{webCond}, "do": []any{webOp}, "message": message})
}

func (w *world) useWeb(k *key) {
	id := w.anyID(k)
	route := " /v1/" + pick(w, "locks/", "services/") + w.anyName()
	switch w.rng.IntN(6) {
	case 0:
		k.sessions = append(k.sessions, w.mustRequest(k.identity, "POST /v1/sessions", object{"who": victim}))
	case 1:
		w.send(k, pick(w, "PUT", "DELETE")+" /v1/sessions/"+id, nil)
	case 2:
		w.send(k, pick(w, "GET", "DELETE")+route+"?session="+pick(w, id, ""), nil)
	default:
		w.send(k, "PUT"+route, object{"session": id, "addr": pick(w, "h:80", "h;:80"), "mode": pick(w, "mutex", "election")})
	}
}

func (w *world) useEtcd(k *key) {
	k = pick(w, k, w.keys[2])
	name := []byte("/" + w.anyName() + "/key")
	lease := pick(w, "0", "1", "2")
	keys := object{"key": name, "range_end": pick(w, nil, []byte{0})}
	switch w.rng.IntN(7) {
	case 0:
		w.send(k, "POST /v3/kv/put", object{"key": name, "lease": lease, "prev_kv": true})
	case 1:
		w.send(k, "POST /v3/kv/"+pick(w, "range", "deleterange"), keys)
	case 2:
		w.send(k, "POST /v3/kv/txn", object{"success": []any{object{pick(w, "request_range", "request_delete_range"): keys}}})
	case 3:
		w.send(k, "POST /v3/lease/grant", object{"ID": lease, "TTL": 5})
	case 4:
		w.send(k, "POST /v3/lease/"+pick(w, "revoke", "timetolive", "keepalive"), object{"ID": lease})
	case 5:
		w.send(k, "POST /v3/kv/compaction", object{"revision": "5"})
	case 6: // the message of the victim's key names its lease
		for _, f := range w.files("/etcd/theirs/*") {
			_, _ = k.clients[0].Set(w.t.Context(), "/etcd/mine/key=", nil, client.Message(f.Message))
		}
	}
}

func (w *world) read(k *key) {
	path := pick(w, w.paths...)
	glob := pick(w, path, "/**", "/*/t*/**", "/session/*")
	db := pick(w, k.clients...)
	f, err := db.Get(w.t.Context(), path)
	w.checkResponse(k, "a get of "+path, fmt.Sprintf("%s %v", f.Value, err))
	for f, err := range db.Walk(w.t.Context(), glob) {
		w.checkResponse(k, "a list of "+glob, fmt.Sprintf("%s %v", f.Value, err))
	}
	if w.rng.IntN(10) == 0 && db.Backup(w.t.Context(), io.Discard) == nil {
		w.t.Errorf("%s has made a backup", k.name)
	}
	query := "?values=true&glob=" + url.QueryEscape(glob)
	w.send(k, "GET /v1/"+pick(w, "files"+path, "list"+query, "log"+query), nil)
}

// watch starts a watch that only a node ends.
func (w *world) watch(k *key) {
	ctx := w.t.Context()
	glob := pick(w, "/session/*", "/lock/mine/**", "/**", pick(w, w.paths...))
	name := []byte("/" + w.anyName() + "/key")
	db, n := pick(w, k.clients...), pick(w, w.nodes...)
	port := w.rng.IntN(3)
	if port == 0 {
		// The stream of the etcd port outlives a refused watch, so only the metrics count them.
		k = w.keys[2]
		w.wg.Go(func() {
			_, text := w.request(ctx, k.identity, n, "POST /v3/watch", object{"create_request": object{"key": name, "start_revision": "1"}})
			w.checkResponse(k, "a watch of "+string(name), text)
		})
		return
	}
	w.watches.Add(1)
	w.wg.Go(func() {
		defer w.watches.Add(-1)
		if port == 1 {
			_, text := w.request(ctx, k.identity, n, "GET /v1/watch?snapshot=true&glob="+url.QueryEscape(glob), nil)
			w.checkResponse(k, "a watch of "+glob, text)
			return
		}
		for e := range db.Watch(ctx, glob, client.From(1)) {
			w.checkResponse(k, "a watch of "+glob, string(e.Value))
		}
	})
}

// send sends a request to any node.
func (w *world) send(k *key, line string, body any) {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
	defer cancel()
	_, text := w.request(ctx, k.identity, pick(w, w.nodes...), line, body)
	w.checkResponse(k, line, text)
}

func (w *world) checkResponse(k *key, request, response string) {
	if strings.Contains(response, secret) || strings.Contains(response, base64.StdEncoding.EncodeToString([]byte(secret))) {
		w.t.Errorf("%s learns the secret from %s", k.name, request)
	}
}
