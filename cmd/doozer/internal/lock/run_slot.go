package lock

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// A slot is a number that belongs to one holder of a queue. The queue limits the
// number of holders, and slots only number them:
//
//	/lock/<name>/val/<n>  {"v":1,"state":..,"entry":..,...}
//
// The file names the holder's entry in the queue. A transaction with three
// conditions claims a slot: the claimant's entry exists, the file is unchanged
// since it was read, and the entry that the file names is missing. Since the
// entries of all holders exist, two holders never share a slot. With --count N,
// there are at most N holders, so each finds a slot from 1 to N. After that, only
// the holder writes the file, on the condition that its entry exists.

// slotFile is the content of a slot's file.
type slotFile struct {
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

const slotVersion = 1

// States of a slot.
const (
	slotStarting = "starting"
	slotRunning  = "running"
	slotBackoff  = "backoff" // between two starts
	slotStopped  = "stopped" // released on a normal stop
	slotLost     = "lost"
	slotFree     = "free" // never written
)

// storedSlot is a slot and the state of its file.
type storedSlot struct {
	slotFile
	number int
	rev    int64     // 0 if the file does not exist
	since  time.Time // time of the file's last write
}

func slotPath(name string, number int) string {
	return lockqueue.Root + "/" + name + "/val/" + strconv.Itoa(number)
}

func entryPrefix(name string) string { return lockqueue.Root + "/" + name + "/e/" }

// encode returns the contents of the file. Encoding can't fail, because all fields
// are strings and numbers.
func (f slotFile) encode() []byte {
	f.V = slotVersion
	value, err := json.Marshal(f)
	if err != nil {
		panic(fmt.Sprintf("run: encode %+v: %v", f, err))
	}
	return value
}

// readSlots reads the slot files of a queue, in order. A slot whose file can't be
// parsed has no holder.
func readSlots(ctx context.Context, st session.Store, name string) (slots []storedSlot, err error) {
	for f, err := range st.Walk(ctx, lockqueue.Root+"/"+name+"/val/*") {
		if err != nil {
			return nil, err
		}
		number, err := strconv.Atoi(f.Path[strings.LastIndexByte(f.Path, '/')+1:])
		if err != nil || number < 1 || f.Path != slotPath(name, number) {
			continue
		}
		s := storedSlot{number: number, rev: f.Rev, since: f.Time}
		if json.Unmarshal(f.Value, &s.slotFile) != nil || s.V != slotVersion || !strings.HasPrefix(s.Entry, entryPrefix(name)) {
			s.slotFile = slotFile{}
		}
		slots = append(slots, s)
	}
	slices.SortFunc(slots, func(a, b storedSlot) int { return a.number - b.number })
	return slots, nil
}

// claim claims a slot for a holder: its last slot if that is free, otherwise the
// lowest free slot. It retries while the store is unavailable, until ctx is done.
// If the place was lost, the error matches session.ErrLost.
func claim(ctx context.Context, st session.Store, name string, p *lockqueue.Grant, last int) (storedSlot, error) {
	for {
		s, err := freeSlot(ctx, st, name, p.Path(), last)
		if err == nil && s.Entry == p.Path() {
			return s, nil
		}
		if err == nil {
			s, err = claimSlot(ctx, name, p, s)
		}
		switch {
		case err == nil:
			return s, nil
		case errors.Is(err, client.ErrRevMismatch):
			// Another holder has claimed the slot, or this holder has claimed it
			// with an earlier request whose response never came.
		case !lockqueue.Transient(err):
			return storedSlot{}, err
		case sleep.For(ctx, cli.RetryPause) != nil:
			return storedSlot{}, ctx.Err()
		}
	}
}

// claimSlot claims the slot s if its file has not changed since it was read. After
// an unknown outcome it repeats the same request until the outcome is known.
// Otherwise a delayed request could claim a second slot.
func claimSlot(ctx context.Context, name string, p *lockqueue.Grant, s storedSlot) (storedSlot, error) {
	path := slotPath(name, s.number)
	conds := []client.Cond{client.Missing(path)}
	if s.rev != 0 {
		conds[0] = client.Unchanged(path, s.rev)
	}
	if s.Entry != "" {
		conds = append(conds, client.Missing(s.Entry))
	}
	host, _ := os.Hostname() // for display only
	s.slotFile = slotFile{State: slotStarting, Entry: p.Path(), Host: host, Exit: s.Exit}
	for {
		_, err := p.Txn(ctx, client.Txn{If: conds, Do: []client.Op{client.SetOp(path, s.encode())}})
		if err == nil || !lockqueue.Transient(err) {
			return s, err
		}
		if sleep.For(ctx, cli.RetryPause) != nil {
			return s, ctx.Err()
		}
	}
}

// freeSlot returns the slot whose file names the entry own, otherwise a free slot.
func freeSlot(ctx context.Context, st session.Store, name, own string, last int) (storedSlot, error) {
	slots, err := readSlots(ctx, st, name)
	if err != nil {
		return storedSlot{}, err
	}
	for _, s := range slots {
		if s.Entry == own {
			return s, nil
		}
	}
	present := map[string]bool{}
	for f, err := range st.Walk(ctx, entryPrefix(name)+"*", client.NoValues()) {
		if err != nil {
			return storedSlot{}, err
		}
		present[f.Path] = true
	}
	return pickSlot(slots, present, last), nil
}

// pickSlot returns slot number last if it is free, otherwise the lowest free slot.
// With --count N, there are at most N-1 other holders, so the result is from 1 to
// N.
func pickSlot(slots []storedSlot, present map[string]bool, last int) storedSlot {
	byNumber := map[int]storedSlot{}
	for _, s := range slots {
		byNumber[s.number] = s
	}
	free := func(number int) bool { return !present[byNumber[number].Entry] }
	number := 1
	if last > 0 && free(last) {
		number = last
	}
	for !free(number) {
		number++
	}
	s := byNumber[number]
	s.number = number
	return s
}
