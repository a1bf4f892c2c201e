package clients_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/keys"
)

// storeStep performs a step of the subject store. Scenarios use it to check what a
// client really did, and to act as another program.
//
//	get PATH            value and rev, or NotFound
//	set PATH VALUE      rev
//	delete PATH         rev
//	history PATH        changes: the number of changes of the file
//	queue NAME          entries: the number of holders and waiters of a lock
//	leader NAME         addr: the value that the leader publishes, or NotFound
//	members NAME        members: the addresses of a service
//	heartbeats NAME     with least=N, enough: the holder's session has sent N heartbeats
//	silent NAME         expired: no holder or waiter has sent a heartbeat within its TTL
//	end-session NAME    deletes the session of the holder of a lock, or of an instance
//	clone-session NAME  sends a heartbeat for that session, as a copy of its process would
//	grant               key, token and ca of an identity that may write only below /app;
//	                    stranger: a key of another cluster
//	replace-key         replaces the file of that key with=renewed, half, foreign or nothing
//	expire-key          lets the oldest valid key of that identity expire
func (r *run) storeStep(verb string, args fields) (fields, error) {
	ctx := r.t.Context()
	store := r.site.store
	path := r.place.path(args["path"])
	name := r.place.name(args["name"])
	switch verb {
	case "get":
		f, err := store.Get(ctx, path)
		return orNotFound(fields{"value": string(f.Value), "rev": fmt.Sprint(f.Rev)}, err)
	case "set":
		rev, err := store.Set(ctx, path, []byte(args["value"]))
		return fields{"rev": fmt.Sprint(rev)}, err
	case "delete":
		rev, err := store.Del(ctx, path)
		return fields{"rev": fmt.Sprint(rev)}, err
	case "history":
		changes := 0
		for _, err := range store.Log(ctx, path) {
			if err != nil {
				return nil, err
			}
			changes++
		}
		return fields{"changes": strconv.Itoa(changes)}, nil
	case "queue":
		entries, err := r.files("/lock/" + name + "/e/*")
		return fields{"entries": strconv.Itoa(len(entries))}, err
	case "leader":
		var published struct{ Value string }
		f, err := store.Get(ctx, "/lock/"+name+"/val")
		if err == nil {
			err = json.Unmarshal(f.Value, &published)
		}
		return orNotFound(fields{"addr": published.Value}, err)
	case "members":
		files, err := r.files("/service/" + name + "/*")
		var addrs []string
		for _, in := range registry.Instances(files) {
			addrs = append(addrs, in.Addr)
		}
		return fields{"members": strings.Join(addrs, ",")}, err
	case "heartbeats", "end-session", "clone-session":
		return r.sessionStep(verb, name, args)
	case "silent":
		return r.silent(name)
	case "grant":
		return r.grant()
	case "replace-key":
		return nil, r.replaceKey(args["with"])
	case "expire-key":
		_, err := store.Update(ctx, "/ctl/access/app", func(f client.File) ([]byte, error) {
			valid := regexp.MustCompile(`(?m)^key +\S+$`).FindString(string(f.Value))
			return []byte(strings.Replace(string(f.Value), valid, valid+" until 2020-01-01T00:00:00Z", 1)), nil
		})
		return nil, err
	}
	return nil, fmt.Errorf("the store has no verb %s", verb)
}

func orNotFound(f fields, err error) (fields, error) {
	if errors.Is(err, client.ErrNotExist) {
		return fields{"error": "NotFound"}, nil
	}
	return f, err
}

// files returns the files that match the globs, oldest first.
func (r *run) files(globs ...string) ([]client.File, error) {
	var files []client.File
	for _, glob := range globs {
		for f, err := range r.site.store.Walk(r.t.Context(), glob) {
			if err != nil {
				return nil, err
			}
			files = append(files, f)
		}
	}
	slices.SortFunc(files, func(a, b client.File) int { return cmp.Compare(a.Rev, b.Rev) })
	return files, nil
}

// sessionStep performs a step on the session that owns the oldest entry of a lock or
// the oldest instance of a service.
func (r *run) sessionStep(verb, name string, args fields) (fields, error) {
	ctx := r.t.Context()
	store := r.site.store
	owned, err := r.files("/lock/"+name+"/e/*", "/service/"+name+"/*")
	if len(owned) == 0 {
		return nil, errors.Join(err, errors.New("no session has a file with this name"))
	}
	id, _, _ := strings.Cut(path.Base(owned[0].Path), "-")
	switch verb {
	case "end-session":
		_, err = store.Del(ctx, session.PathOf(id))
		return nil, err
	case "clone-session":
		_, err = store.Update(ctx, session.PathOf(id), func(f client.File) ([]byte, error) {
			record, err := session.ParseRecord(f.Value)
			if err != nil {
				return nil, err
			}
			record.Beat++
			record.Mark = "c10e"
			return json.Marshal(record)
		})
		return nil, err
	}
	f, err := store.Get(ctx, session.PathOf(id))
	if err != nil {
		return nil, err
	}
	record, err := session.ParseRecord(f.Value)
	return fields{"enough": strconv.FormatBool(record.Beat >= int64(args.number("least", 0)))}, err
}

// silent reports whether all sessions in the queue of a lock have been silent for their TTL.
func (r *run) silent(name string) (fields, error) {
	entries, err := r.files("/lock/" + name + "/e/*")
	for _, e := range entries {
		id, _, _ := strings.Cut(path.Base(e.Path), "-")
		f, err := r.site.store.Get(r.t.Context(), session.PathOf(id))
		if errors.Is(err, client.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		if record, err := session.ParseRecord(f.Value); err != nil || time.Since(f.Time) < record.TTL() {
			return fields{"expired": "false"}, err
		}
	}
	return fields{"expired": "true"}, err
}

// grant creates credentials in a cluster with keys.
func (r *run) grant() (fields, error) {
	key, tokenFile := filepath.Join(r.site.dir, "app.key"), filepath.Join(r.site.dir, "token")
	rights := []string{"--write", r.place.path("/app/**"), "--write", "/lock/" + r.place.name("app") + "/**"}
	for _, args := range [][]string{
		{"access", "add", "app", "--out", key, "--write", "/session/**"},
		{"access", "add", "tool", "--token", "--out", tokenFile},
	} {
		if out, err := r.site.doozer(append(args, rights...)...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("doozer %v: %w: %s", args, err, out)
		}
	}
	token, err := os.ReadFile(tokenFile)
	if err != nil {
		return nil, err
	}
	stranger, err := r.foreignKey()
	return fields{"key": key, "token": strings.TrimSpace(string(token)), "ca": key, "stranger": stranger}, err
}

// foreignKey returns a key of another cluster at the same addresses.
func (r *run) foreignKey() (path string, err error) {
	n := r.site.Nodes()[0]
	dir := r.t.TempDir()
	path = filepath.Join(dir, "key")
	return path, keys.Init(dir, path, []keys.Member{{Name: n.Name, Host: "127.0.0.1", Client: n.Addr(), Peer: n.PeerListen(), Web: n.WebAddr()}})
}

// replaceKey replaces the key file that grant has created.
func (r *run) replaceKey(with string) error {
	key := filepath.Join(r.site.dir, "app.key")
	switch with {
	case "renewed":
		if out, err := r.site.doozer("access", "add", "app", "--new-key", "--out", key+".new").CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return os.Rename(key+".new", key)
	case "foreign":
		foreign, err := r.foreignKey()
		return errors.Join(err, os.Rename(foreign, key))
	case "half":
		info, err := os.Stat(key)
		if err != nil {
			return err
		}
		return os.Truncate(key, info.Size()/2)
	case "nothing":
		return os.Remove(key)
	}
	return fmt.Errorf("can't replace a key with %q", with)
}
