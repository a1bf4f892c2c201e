package store

import (
	"container/list"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
)

// clients makes writes exactly-once: for each client, it stores the results of the
// writes that the client may send again.
type clients struct {
	byID     map[uint64]*client
	lru      client                // head of the ring: next is the client idle longest, prev the client used last
	owners   map[string]*list.List // clients of each owner, ordered by last use
	lastID   uint64                // highest id assigned so far
	useCount uint64                // number of uses so far, over all clients
	results  int                   // number of stored results, over all clients
	changed  []*client             // since the last Capture, including removed clients
}

// client is the state of one client. A Register command creates it. Every valid
// write with its id counts as a use, even if the write is rejected.
type client struct {
	id       uint64
	owner    string // the only author who may use the client; "" without authentication
	floor    uint64 // results of writes with a lower seq were deleted
	lastUsed int64  // log time of the last use
	useSeq   uint64 // number of the last use; orders clients that were used at the same time
	// results are ordered by seq, which is at least floor.
	results      []result
	prev, next   *client       // ring of clients, ordered by useSeq
	ownerClients *list.List    // all clients of the owner; nil without an owner
	ownerElem    *list.Element // the client's element in ownerClients
	saved        bool          // an earlier Capture may have written a record
	changed      bool          // is in clients.changed
}

// result is the outcome of one write. It omits the path and the file of an error:
// the repeated write contains the path, and the tree contains the file.
type result struct {
	seq   uint64
	rev   int64 // of the change or, if code is not OK, from the error
	code  Code
	op    bool   // as Error.Op
	index uint16 // as Error.Index
}

func (t *clients) init() {
	t.byID = make(map[uint64]*client)
	t.owners = make(map[string]*list.List)
	t.lru.prev, t.lru.next = &t.lru, &t.lru
}

// owner returns the owner of the client that c registers or uses. It is empty if c
// was not checked by access rules.
func (c *Command) owner() string {
	if c.Checked == 0 {
		return ""
	}
	return c.Author
}

// register creates a client for owner and returns its id.
func (s *Store) register(owner string) uint64 {
	t := &s.clients
	t.lastID++
	c := &client{id: t.lastID, floor: 1, owner: strings.Clone(owner)}
	t.byID[c.id] = c
	s.useClient(c)
	s.limitClients()
	return c.id
}

// useClient marks c as the client used last.
func (s *Store) useClient(c *client) {
	t := &s.clients
	c.detach()
	t.attach(c)
	t.useCount++
	c.lastUsed, c.useSeq = s.time, t.useCount
	t.markChanged(c)
}

// markChanged adds c to the list for the next Capture. Before the list grows,
// markChanged deletes clients from it that were registered and removed since the
// last Capture. Many short-lived clients therefore don't fill the list.
func (t *clients) markChanged(c *client) {
	if c.changed {
		return
	}
	if len(t.changed) == cap(t.changed) {
		t.changed = slices.DeleteFunc(t.changed, func(c *client) bool { return !c.saved && !t.has(c) })
		t.changed = slices.Grow(t.changed, len(t.changed)+1)
	}
	c.changed = true
	t.changed = append(t.changed, c)
}

// has reports whether c has not been removed.
func (t *clients) has(c *client) bool { return t.byID[c.id] == c }

// attach adds c to the end of the ring, and to the end of its owner's clients.
func (t *clients) attach(c *client) {
	c.prev, c.next = t.lru.prev, &t.lru
	c.prev.next, c.next.prev = c, c
	switch {
	case c.owner == "":
	case c.ownerElem != nil:
		c.ownerClients.MoveToBack(c.ownerElem)
	default:
		if t.owners[c.owner] == nil {
			t.owners[c.owner] = list.New()
		}
		c.ownerClients = t.owners[c.owner]
		c.ownerElem = c.ownerClients.PushBack(c)
	}
}

// detach removes c from the ring, if it is there.
func (c *client) detach() {
	if c.next != nil {
		c.prev.next, c.next.prev = c.next, c.prev
	}
}

// remove deletes c and its results. If a Capture has written a record of c, the
// next Capture deletes that record.
func (t *clients) remove(c *client) {
	c.detach()
	delete(t.byID, c.id)
	if c.ownerElem != nil {
		c.ownerClients.Remove(c.ownerElem)
		if c.ownerClients.Len() == 0 {
			delete(t.owners, c.owner)
		}
	}
	t.results -= len(c.results)
	c.results = nil
	t.markChanged(c)
}

// beginTimeline removes all clients and continues with the ids of the new epoch. before is the
// previous epoch. After a restore, the store does not know the ids that were assigned after the
// backup, and must not assign them again.
//
// The clients of epoch 0 are kept, because the first timeline begins while a new cluster is already
// serving them, and there are no backups from before that.
func (s *Store) beginTimeline(before uint64) {
	t := &s.clients
	for c := t.lru.next; before > 0 && c != &t.lru; c = t.lru.next {
		t.remove(c)
	}
	t.lastID = max(t.lastID, s.config.Epoch*epochClients)
}

// expireClients removes the clients that have been idle for longer than
// Config.ClientTTL. The ring is ordered by last use, so the loop visits only those
// clients and one more.
func (s *Store) expireClients() {
	t := &s.clients
	for c := t.lru.next; c != &t.lru && s.time-c.lastUsed > s.config.ClientTTL; c = t.lru.next {
		t.remove(c)
	}
}

// limitClients removes idle clients until the table is within its limits. If the
// owner of the client used last has more than half of the allowed clients, only
// clients of that owner are removed, so that no owner can displace the clients of
// others. The client used last is never removed.
func (s *Store) limitClients() {
	t := &s.clients
	for len(t.byID) > 1 && (len(t.byID) > s.config.MaxClients || t.results > MaxResults) {
		idle := t.lru.next
		if own := t.lru.prev.ownerClients; own != nil && own.Len() > max(1, s.config.MaxClients/2) {
			idle = own.Front().Value.(*client)
		}
		t.remove(idle)
	}
}

// writeOnce executes a write, unless its result is stored or may have been deleted.
// No result of a sequence number from floor on was deleted. If such a number has no
// result, its write was never applied and is safe to apply. For an unknown client
// there is no such guarantee, so its write is rejected.
func (s *Store) writeOnce(c *Command) (Result, []*Event) {
	cl := s.clients.byID[c.Client]
	if cl == nil || cl.owner != c.owner() {
		// If authors could use each other's clients, a write could get the result
		// of another author's write.
		return rejected(&Error{Code: ClientExpired, Msg: "unknown client"})
	}
	s.useClient(cl)
	if c.Seq < cl.floor {
		return rejected(&Error{Code: ClientExpired, Msg: "the sequence number has already been acknowledged"})
	}
	s.acknowledge(cl, c.Ack)
	i, found := cl.find(c.Seq)
	if found {
		return s.repeat(c, cl.results[i]), nil
	}
	if c.Seq-cl.floor >= uint64(s.config.ClientWindow) {
		return rejected(&Error{Code: ClientExpired, Msg: "the sequence number is beyond the client's window"})
	}
	res, events := s.write(c)
	cl.results = slices.Insert(cl.results, i, result{})
	// Fill the result in place. A copy would stall until all memory writes of
	// s.write have completed.
	r := &cl.results[i]
	r.seq, r.rev = c.Seq, res.Rev
	if err := res.Err; err != nil {
		r.code = err.Code
		r.rev = err.Rev
		r.index = uint16(err.Index)
		r.op = err.Op
	}
	s.clients.results++
	s.limitClients()
	return res, events
}

// acknowledge deletes the results of c's writes below ack.
func (s *Store) acknowledge(c *client, ack uint64) {
	if ack <= c.floor {
		return
	}
	c.floor = ack
	i, _ := c.find(ack)
	s.clients.results -= i
	if len(c.results)-i > minFit {
		c.results = cutFront(c.results, i) // a client with many callers has too many to move
	} else {
		c.results = slices.Delete(c.results, 0, i)
	}
}

// find returns the index of the result for seq, and whether it exists. Sequence
// numbers usually increase, so the end is checked first.
func (c *client) find(seq uint64) (int, bool) {
	n := len(c.results)
	if n == 0 || c.results[n-1].seq < seq {
		return n, false
	}
	i := sort.Search(n, func(i int) bool { return c.results[i].seq >= seq })
	return i, c.results[i].seq == seq
}

// repeat returns the stored result of c, which was sent again. The error of a
// failed condition includes the file as it was at the first attempt, if that
// version can still be read.
func (s *Store) repeat(c *Command, r result) Result {
	if r.code == OK {
		return Result{Rev: r.rev}
	}
	err := &Error{Code: r.code, Rev: r.rev, Index: int(r.index), Op: r.op}
	if r.code == TooLarge {
		err.Msg = "the store or a directory was full; delete files, or raise the limit in " + LimitsFile
	}
	switch {
	case r.op && err.Index < len(c.Ops):
		err.Path = strings.Clone(c.Ops[err.Index].Path)
	case !r.op && err.Index < len(c.Conds):
		err.Path = strings.Clone(c.Conds[err.Index].Path)
		if c.Conds[err.Index].OnDir() {
			err.Msg = dirChanged
		}
	}
	if n := s.lookup(err.Path); n != nil && r.code == RevMismatch {
		if e := n.fileAt(r.rev); e != nil && e.Rev == r.rev {
			err.Present = s.shown(e)
		}
	}
	return Result{Err: err}
}

// MaxClientsFile contains the value that operators want for Config.MaxClients. Apply
// ignores the file, because older versions don't know it. The leader copies its
// value to a Configure command, which all versions apply.
const MaxClientsFile = ctlDir + "/cluster/max-clients"

// ParseMaxClients parses the content of MaxClientsFile.
func ParseMaxClients(text string) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || n < minWantedClients || n > maxWantedClients {
		return 0, fmt.Errorf("write a number from %d to %d, without separators", minWantedClients, maxWantedClients)
	}
	return n, nil
}
