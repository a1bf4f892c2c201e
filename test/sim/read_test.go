package sim

import (
	"bytes"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// checkRead checks a read against the committed log. A linearizable read must
// include everything acknowledged before it started. A local read must match a
// state that the node had.
func (k *call) checkRead(h *doozerpb.Header, r *doozerpb.Response) {
	w := k.c.w
	t := k.c.w.truth
	lo, hi := k.minRev, t.rev()
	switch k.kind {
	case callLocal:
		lo, hi = k.nodeRev, h.GetRev()
		if hi > t.rev() {
			w.fail("%s: node %d reports rev %d, but the highest rev is %d", k.name, h.GetNode(), hi, t.rev())
			return
		}
	case callRev:
		rev := r.GetRev().GetRev()
		if rev < lo || rev > hi {
			w.fail("%s: the rev is %d, but rev %d was acknowledged before", k.name, rev, lo)
		}
		t.ack(rev)
		return
	case callList:
		k.checkList(h, r)
		return
	}
	file := r.GetGet().GetFile()
	if k.kind == callStat {
		file = r.GetStat().GetFile()
	}
	if e := r.GetError(); e != nil && e.Code != doozerpb.Code_NOENT {
		w.fail("%s: unexpected %v", k.name, e)
		return
	}
	was := t.matchesBetween(k.path, lo, hi, func(e *store.Event) bool {
		if e == nil || file == nil {
			return e == nil && file == nil
		}
		return e.Rev == file.Rev && e.Message() == file.Message && e.Time == file.Time && e.Author() == file.Author &&
			file.Len == int64(len(e.Value())) && (k.kind == callStat || bytes.Equal(e.Value(), file.Value))
	})
	if !was {
		w.fail("%s (kind %d): node %d reads %s as %v, which matches no rev from %d to %d", k.name, k.kind, h.GetNode(), k.path, file, lo, hi)
		return
	}
	if file != nil {
		k.c.knownRevs[k.path] = file.Rev
		if k.kind != callLocal {
			t.ack(file.Rev)
		}
	}
}

// checkList checks that a list contains the files that existed at its rev, each
// with its version of that rev or, if that version was dropped, with the previous
// one. TOO_LATE is correct only for a rev that has left the history.
func (k *call) checkList(h *doozerpb.Header, r *doozerpb.Response) {
	w := k.c.w
	t := k.c.w.truth
	if e := r.GetError(); e != nil {
		if e.Code != doozerpb.Code_TOO_LATE || k.rev >= t.history.oldest || e.Rev > t.history.oldest || e.Rev <= k.rev {
			w.fail("%s: %v of rev %d; the oldest is %d", k.name, e, k.rev, t.history.oldest)
		}
		return
	}
	m := r.GetList()
	rev := m.GetRev()
	if k.rev != 0 && rev != k.rev {
		w.fail("%s: the list has rev %d, want %d", k.name, rev, k.rev)
		return
	}
	if k.rev == 0 && rev != 0 && rev < k.nodeRev || rev > t.rev() {
		w.fail("%s: the list has rev %d, but the node was at %d", k.name, rev, k.nodeRev)
		return
	}
	if t.history.level >= 3 && rev < t.base {
		return // some files of a restored timeline reach further back than its truth
	}
	files := 0
	last := ""
	for _, f := range m.GetFiles() {
		shown := t.version(f.Path, rev) != nil && k.glob.Match(f.Path) && f.Path > last &&
			t.history.mayShow(f.Path, rev, k.nodeRev, h.GetRev(), func(e *store.Event) bool {
				return e.Rev == f.Rev && e.Message() == f.Message && e.Time == f.Time && bytes.Equal(e.Value(), f.Value)
			})
		if !shown {
			w.fail("%s: node %d, at rev %d, lists %v for rev %d, want %v", k.name, h.GetNode(), h.GetRev(), f, rev, t.version(f.Path, rev))
			return
		}
		files++
		last = f.Path
	}
	for path := range t.files {
		if k.glob.Match(path) && t.version(path, rev) != nil && (path <= last || !m.More) {
			files--
		}
	}
	if files != 0 {
		w.fail("%s: node %d omits %d files of rev %d", k.name, h.GetNode(), -files, rev)
	}
}
