// Package runslot (internal to doozer) is the format of the slots of "doozer run". The command writes
// them, and package inspect judges them.
//
// A run is a semaphore with N holders. A slot is a number from 1 to N that belongs to one of them:
//
//	/lock/<name>/val/<n>  {"v":1,"state":..,"entry":..,...}
//
// The file names the holder's entry in the queue, and stays when the holder has left.
package runslot

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// Mode distinguishes the queues of run from those of locks and elections.
const Mode = "run"

// States of a slot.
const (
	Starting = "starting"
	Running  = "running"
	Backoff  = "backoff" // between two starts
	Stopped  = "stopped" // released on a normal stop
	Lost     = "lost"
	Free     = "free" // without a holder; never written
)

// File is the content of a slot's file.
type File struct {
	V     int    `json:"v"`
	State string `json:"state"`
	// Entry is the path of the queue entry of the current or last holder.
	Entry string `json:"entry"`
	// Host is the holder's machine. Pid is the process id of the command while it
	// runs.
	Host string `json:"host,omitempty"`
	Pid  int    `json:"pid,omitempty"`
	// Restarts counts the starts by this holder after the first one. Exit is the
	// last known exit status, which may come from an earlier holder.
	Restarts int  `json:"restarts"`
	Exit     *int `json:"exit,omitempty"`
}

const version = 1

// Encode returns the value of the file.
func (f File) Encode() []byte {
	f.V = version
	return recipe.JSON(f)
}

// Slot is a slot and the state of its file.
type Slot struct {
	File
	Number int
	Rev    int64     // 0 if the file does not exist
	Since  time.Time // time of the file's last write
}

// Path returns the path of a slot's file.
func Path(name string, number int) string {
	return lockqueue.ValuePath(name) + "/" + strconv.Itoa(number)
}

// Read returns the slots of a run that have a file, in order. A slot whose file can't be parsed has no
// holder.
func Read(ctx context.Context, st liveness.Reader, name string) ([]Slot, error) {
	slots, err := read(ctx, st, lockqueue.ValuePath(name)+"/*")
	return slots[name], err
}

// ReadAll is like Read for the run prefix and those below it, or for all runs if prefix is "". The
// keys of the result are their names.
func ReadAll(ctx context.Context, st liveness.Reader, prefix string) (map[string][]Slot, error) {
	if prefix == "" {
		return read(ctx, st, lockqueue.ValuePath("**")+"/*")
	}
	return read(ctx, st, livestate.LockDir+prefix+"/**")
}

func read(ctx context.Context, st liveness.Reader, glob string) (map[string][]Slot, error) {
	byName := map[string][]Slot{}
	for f, err := range st.Walk(ctx, glob) {
		if err != nil {
			return nil, err
		}
		name, digits, _ := strings.CutLast(strings.TrimPrefix(f.Path, livestate.LockDir), "/val/")
		number, err := strconv.Atoi(digits)
		if err != nil || number < 1 || f.Path != Path(name, number) {
			continue
		}
		s := Slot{Number: number, Rev: f.Rev, Since: f.Time}
		if json.Unmarshal(f.Value, &s.File) != nil || s.V != version || !strings.HasPrefix(s.Entry, livestate.EntryDir(name)+"/") {
			s.File = File{}
		}
		byName[name] = append(byName[name], s)
	}
	for _, slots := range byName {
		slices.SortFunc(slots, func(a, b Slot) int { return a.Number - b.Number })
	}
	return byName, nil
}
