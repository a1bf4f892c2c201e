package owned

import (
	"context"
	"errors"
	"math/rand/v2"
	"path"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
)

// The directories of owned files, such as /service/<name>/<session>-<n>.
const (
	Services = "/service"
	Barriers = "/barrier"
	Seen     = "/flag-seen"
)

// sweepEvery is the average time between two sweeps, counting the sweeps of all
// sessions that own files.
const sweepEvery = time.Minute

// sweep periodically deletes files of programs that crashed while no other program
// ran a Guard. The more sessions there are, the less often each of them sweeps.
func sweep(ctx context.Context, st session.Store) {
	for known := 1; ; {
		if Pause(ctx, time.Duration(float64(known)*(0.5+rand.Float64())*float64(sweepEvery))) != nil {
			return
		}
		sessions, err := list(ctx, st, session.Dir+"/*")
		if err == nil && len(sessions) <= 2*known { // otherwise the last pause was too short for this many sessions
			session.Sweep(ctx, st)
			_ = DeleteOrphans(ctx, st)
		}
		known = min(max(len(sessions), 1), 10_000)
	}
}

// DeleteOrphans deletes files in directories where no file has a live session.
// Guards take care of other directories. It deletes only a third of the files in a
// directory, because a network problem may expire many sessions at once; the next
// sweeps delete the rest. Files below Seen have no guards, and each describes only
// its own session, so all orphans there are deleted at once.
func DeleteOrphans(ctx context.Context, st session.Store) error {
	dirs := make(map[string][]client.File)
	for _, root := range []string{Services, Barriers, Seen} {
		files, err := list(ctx, st, root+"/*/*")
		if err != nil {
			return err
		}
		for _, f := range files {
			if SessionOf(f.Path) != "" {
				dirs[path.Dir(f.Path)] = append(dirs[path.Dir(f.Path)], f)
			}
		}
	}
	// Read the sessions after the files: a session that is missing now will never
	// exist again.
	sessions, err := list(ctx, st, session.Dir+"/*")
	if err != nil {
		return err
	}
	alive := make(map[string]bool)
	for _, f := range sessions {
		alive[f.Path] = true
	}
	lives := func(f client.File) bool { return alive[session.PathOf(SessionOf(f.Path))] }
	for dir, files := range dirs {
		if path.Dir(dir) == Seen {
			files = slices.DeleteFunc(files, lives)
		} else if slices.ContainsFunc(files, lives) {
			continue
		} else {
			files = files[:(len(files)+2)/3]
		}
		for _, f := range files {
			if err := remove(ctx, st, f.Path); err != nil && !errors.Is(err, errAlive) {
				return err
			}
		}
	}
	return nil
}

// list reads the files that match glob, without their values.
func list(ctx context.Context, st session.Store, glob string) (files []client.File, err error) {
	for f, err := range st.Walk(ctx, glob, client.NoValues()) {
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}
