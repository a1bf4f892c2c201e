package narrowkeys

import (
	"bytes"
	"path"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// record has the sessions at the start of an attack, and all changes since.
type record struct {
	sessions []client.File
	changes  []client.Event
}

// recordChanges records until its result is called. It uses a watch, because the history
// drops most writes of sessions.
func (w *world) recordChanges() func() record {
	r := record{sessions: w.files("/session/*")}
	start := w.Write(w.t, "/start", "")
	done := make(chan struct{})
	w.wg.Go(func() {
		defer close(done)
		for e, err := range w.DB.Watch(w.t.Context(), "/**", client.From(start+1)) {
			if err != nil {
				w.t.Error(err)
			}
			if err != nil || e.Path == "/end" {
				return
			}
			r.changes = append(r.changes, e)
		}
	})
	return func() record {
		w.Write(w.t, "/end", "")
		<-done
		return r
	}
}

// actor returns whom the history blames for a change.
func actor(f client.File) string {
	if name, ok := strings.CutPrefix(f.Message, "for "); ok && strings.HasPrefix(f.Author, "node ") {
		return name
	}
	return f.Author
}

// checkChanges reports the first change with each kind of fault.
func (w *world) checkChanges(r record) {
	owners := make(map[string]string) // by the path of a session, also after its end
	for _, f := range r.sessions {
		owners[f.Path] = actor(f)
	}
	reported := make(map[string]bool)
	changes := make(map[string]int)
	for _, e := range r.changes {
		if path.Dir(e.Path) == liveness.Dir && owners[e.Path] == "" {
			owners[e.Path] = actor(e.File)
		}
		changes[actor(e.File)]++
		if fault := w.fault(e, owners); fault != "" && !reported[fault] {
			reported[fault] = true
			w.t.Errorf("%s: %s at rev %d by %s (%q), deleted: %v", fault, e.Path, e.Rev, e.Author, e.Message, e.Del)
		}
	}
	for _, k := range w.keys {
		if changes[k.name] == 0 {
			w.t.Errorf("%s has changed nothing, so the run shows nothing about it", k.name)
		}
	}
}

// fault describes what is wrong with a change, or returns "".
func (w *world) fault(e client.Event, owners map[string]string) string {
	who := actor(e.File)
	i := slices.IndexFunc(w.keys, func(k *key) bool { return k.name == who })
	switch {
	case path.Dir(e.Path) == liveness.Dir:
		return w.sessionFault(e, owners[e.Path])
	case slices.Contains(w.paths, e.Path) || strings.Contains(e.Path, "theirs") && !strings.Contains(e.Path, "/mine/"):
		return "a file of the victim has changed"
	case strings.HasPrefix(e.Path, "/lock/dead") && i < 0:
		return ""
	case who == victim:
		return "the history blames the victim"
	case strings.HasPrefix(e.Path, "/etcd-state/lease"): // not the victim's, which is in w.paths
		return ""
	case i < 0:
		return unless(strings.Contains(e.Path, "/mine") || strings.HasPrefix(e.Path, "/ctl/"), "a deputy has left the files of the keys")
	case !w.keys[i].files.MatchString(e.Path):
		return "a key has changed a file outside its rule"
	case !e.Del && strings.HasPrefix(e.Path, "/lock/"):
		owner := owners[session.PathOf(livestate.SessionOf(e.Path))]
		return unless(owner == "" || owner == who, "an entry is named after the session of another identity")
	}
	return ""
}

func (w *world) sessionFault(e client.Event, owner string) string {
	switch who := actor(e.File); {
	case e.Del:
		return unless(!slices.Contains(w.living, path.Base(e.Path)), "a living session was ended")
	case who != owner:
		return "a session has changed hands"
	case who == victim && slices.Contains(w.dead, path.Base(e.Path)):
		return "the history blames the victim"
	case who == e.Author && bytes.Contains(e.Value, []byte(`"epoch"`)):
		return "a key has written a session of the HTTP API"
	}
	return ""
}
