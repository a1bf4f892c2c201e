package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/session"
)

// Watch yields the current instances of a service and then yields them again after
// each change. Each set is complete and sorted by address. If the service has no
// instances, the set is empty.
//
// Watch waits while the store is unreachable. It stops after any other error,
// including ctx's error when ctx is done.
func Watch(ctx context.Context, st session.Store, name string) iter.Seq2[[]Instance, error] {
	return func(yield func([]Instance, error) bool) {
		if err := owned.CheckName(name); err != nil {
			yield(nil, fmt.Errorf("watch: %w", err))
			return
		}
		g := owned.NewGuard(st, noSession, new(owned.Brake).Wait)
		defer g.Close()
		for files, err := range owned.Follow(ctx, st, dirOf(name)+"/*") {
			if err != nil {
				yield(nil, fmt.Errorf("watch %s: %w", name, err))
				return
			}
			g.Update(files)
			if !yield(Instances(files), nil) {
				return
			}
		}
	}
}

// noSession is the session id of a Watch, which has no session.
func noSession() string { return "" }

// Instances decodes the files of a service and sorts them by address. It skips files
// that it can't decode. Use it if you read the files yourself, for example at an
// earlier rev.
//
// Each address is listed once, with its newest file. An instance that has restarted has
// two files until its old session has expired.
func Instances(files []client.File) []Instance {
	set := []Instance{}
	files = slices.SortedFunc(slices.Values(files), func(a, b client.File) int { return cmp.Compare(b.Rev, a.Rev) })
	for _, f := range files {
		var r record
		if json.Unmarshal(f.Value, &r) == nil && r.V == recordVersion && r.Addr != "" {
			set = append(set, Instance{Addr: r.Addr, Meta: r.Meta, Path: f.Path, Since: f.Time})
		}
	}
	slices.SortStableFunc(set, func(a, b Instance) int { return cmp.Compare(a.Addr, b.Addr) })
	return slices.CompactFunc(set, func(a, b Instance) bool { return a.Addr == b.Addr })
}
