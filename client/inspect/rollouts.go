package inspect

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/rollout"
)

// Rollout returns the instances of 'doozer exec' that use the directory dir or one below it, or all
// if dir is empty. The history has no reports of instances, so a past PinnedStore has none.
func (ps *PinnedStore) Rollout(ctx context.Context, dir string) (rollout.Status, error) {
	return rollout.Read(ctx, ps, dir, ps.now)
}

func (ps *PinnedStore) rolloutProblems(ctx context.Context) ([]Problem, error) {
	s, err := ps.Rollout(ctx, "")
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
			Advice: "Take the change back.", Command: []string{"undo"},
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
