package inspect

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client/ring"
)

// Ring is the file of a ring. It lacks the members' shares of the keys, since their table can take
// seconds to build.
type Ring struct {
	Name   string    `json:"name"`
	Rev    int64     `json:"rev"`
	Time   time.Time `json:"time"`
	Author string    `json:"-"`
	// Error is the reason why programs reject the file. The following fields are then empty.
	Error  string `json:"error,omitempty"`
	Algo   string `json:"algo,omitempty"`
	Copies int    `json:"copies,omitempty"`
	// Members are sorted by name. Size is their number, also if a view omits some.
	Members []Member `json:"members,omitempty"`
	Size    int      `json:"size"`
}

// Member is a member of a ring.
type Member struct {
	Name string `json:"name"`
	// Addr is its address, or the path of the file that has it.
	Addr   string `json:"addr"`
	Weight string `json:"weight"`
	State  string `json:"state"`
}

// Rings returns the rings, sorted by name.
func (ps *PinnedStore) Rings(ctx context.Context) (list []Ring, err error) {
	for f, err := range ps.Walk(ctx, ring.Dir+"/*") {
		if err != nil {
			return nil, err
		}
		r := Ring{Name: path.Base(f.Path), Rev: f.Rev, Time: f.Time, Author: f.Author}
		if file, err := ring.Decode(f.Value); err != nil {
			r.Error = err.Error()
		} else {
			r.fill(file)
		}
		list = append(list, r)
	}
	return list, nil
}

func (r *Ring) fill(f *ring.File) {
	r.Algo, r.Copies, r.Size = string(f.Algo), f.Copies, len(f.Nodes)
	for _, name := range slices.Sorted(maps.Keys(f.Nodes)) {
		s := f.Nodes[name]
		r.Members = append(r.Members, Member{Name: name, Addr: cmp.Or(s.Addr, s.Ref), Weight: s.Weight.String(), State: string(s.State)})
	}
}

func (ps *PinnedStore) ringProblems(ctx context.Context) (found []Problem, err error) {
	rings, err := ps.Rings(ctx)
	for _, r := range rings {
		if r.Error == "" {
			continue
		}
		file := ring.Dir + "/" + r.Name
		p := Problem{
			Name: r.Name, Title: "The ring " + r.Name + " is broken", Quote: r.Error,
			Advice: "Programs can't use its file, and no valid version was found. Correct it.", Command: []string{"edit", file},
			Alternatives: or("If the ring is retired, delete it", "del", file),
		}
		for f, readErr := range ps.earlierVersions(ctx, file, r.Rev) {
			if readErr != nil {
				p.Advice = "Programs can't use its file, and its history could not be read. Correct it."
				err = cmp.Or(err, readErr)
			} else if _, err := ring.Decode(f.Value); err == nil {
				p.Advice = "Programs can't use its file. Return to the last valid version."
				p.Command = revertCommand(file, f.Rev)
				break
			}
		}
		found = append(found, p)
	}
	return found, err
}
