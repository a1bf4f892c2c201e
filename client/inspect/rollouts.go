package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/rollout"
)

// Rollout returns the instances of 'doozer exec' that use the directory dir or one below it, or all
// if dir is empty. The history has no reports of instances, so a past PinnedStore has none.
func (ps *PinnedStore) Rollout(ctx context.Context, dir string) (rollout.Status, error) {
	sessions, err := ps.sessionsWithNotes(ctx)
	if err != nil {
		return rollout.Status{}, err
	}
	return rollout.Read(ctx, ps, sessions, dir, ps.now)
}

func (ps *PinnedStore) rolloutProblems(ctx context.Context) ([]Problem, error) {
	s, err := ps.Rollout(ctx, "")
	ps.instances = s.Instances
	if err == nil && s.Unchecked > 0 {
		err = fmt.Errorf("the directories of %s: %w", count(s.Unchecked, "instance"), client.ErrDenied)
	}
	return problemsOfRollout(s), err
}

func problemsOfRollout(s rollout.Status) (found []Problem) {
	for _, in := range s.Stops() {
		dirs := strings.Join(in.Dirs, ", ")
		p := Problem{
			Name: cmp.Or(in.ChangedDir, in.Dirs[0]), Title: fmt.Sprintf("A change of %s has stopped at %s", dirs, cmp.Or(in.Host, "an instance")),
			Details: []string{fmt.Sprintf("pid %d: %s", in.Pid, in.Reason)}, Undo: in.Undo, Authors: in.Authors, Touch: in.Touch,
			Advice: "Take the change back.", Command: []string{"undo"}, dirs: in.Dirs,
		}
		if in.Touch != "" {
			p.Alternatives = or("If the change is right, fix the cause, and try it again", "touch", in.Touch)
		}
		p.Alternatives = append(p.Alternatives, Alternative{Text: "If the program is retired, stop its instances"})
		for _, rev := range in.Undo {
			p.Command = append(p.Command, strconv.FormatInt(rev, 10))
		}
		if len(in.Undo) == 0 {
			p.Title = fmt.Sprintf("The settings in %s have failed at %s", dirs, cmp.Or(in.Host, "an instance"))
			p.Advice = "Read the log of that instance. Then correct the settings, or repair the host or a service that it needs."
			p.Command = []string{"rollout", in.Dirs[0]}
		}
		found = append(found, p)
	}
	return found
}

// undoPaths returns the settings that the revs in p.Undo have changed, as far as the caller may read them.
func (ps *PinnedStore) undoPaths(ctx context.Context, p *Problem) []string {
	if len(p.Undo) == 0 {
		return nil
	}
	paths := map[string]bool{}
	for _, dir := range p.dirs {
		for ev, err := range ps.Log(ctx, dir+"/*", client.From(p.Undo[0]), client.To(slices.Max(p.Undo)), client.NoValues()) {
			if err == nil {
				paths[ev.Path] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(paths))
}

// Progress counts the instances that get their settings from the same directories.
type Progress struct {
	Dirs    []string `json:"dirs"`
	Total   int      `json:"total"`
	Current int      `json:"current"`
	Silent  int      `json:"silent"`
}

// unfinished returns the rollouts in which an instance is not current, and none has failed.
func unfinished(instances []rollout.Instance) (open []Progress) {
	byDirs := map[string][]rollout.Instance{}
	for _, in := range instances {
		key := strings.Join(in.Dirs, "\x00")
		byDirs[key] = append(byDirs[key], in)
	}
	for _, key := range slices.Sorted(maps.Keys(byDirs)) {
		s := rollout.Status{Instances: byDirs[key]}
		if !s.IsComplete() && s.Count(rollout.Failed) == 0 {
			open = append(open, Progress{s.Instances[0].Dirs, len(s.Instances), s.Count(rollout.Current), s.Count(rollout.Silent)})
		}
	}
	return open
}
