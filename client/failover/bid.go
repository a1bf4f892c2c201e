package failover

import "encoding/json"

// Bid is the contents of the file bid/E/N. It describes the data with which node N stands in the
// election of epoch E. The agent freezes its Redis first, so that the data no longer changes.
type Bid struct {
	Node string `json:"node"`
	// Session is the session of the agent that froze the node.
	Session string `json:"session"`
	RunID   string `json:"run_id"`
	// ReplID is the replication history that the node has, up to Offset.
	ReplID string `json:"replid"`
	Offset int64  `json:"offset"`
	// ReplID2 is the previous history, which is the same as ReplID before SecondReplOffset. That
	// offset is -1 if there is no ReplID2.
	ReplID2          string `json:"replid2,omitempty"`
	SecondReplOffset int64  `json:"second"`
	// Priority is Node.Priority, or 0 if the node has dropped writes.
	Priority int `json:"priority"`
	// Source says where the data comes from.
	Source Source `json:"-"`
	// DataInMemory reports that the process was a replica or the master of the group and
	// still has the group's data in memory. It may lack writes that the previous
	// process had confirmed.
	DataInMemory bool `json:"live,omitempty"`
	// CopyIncomplete reports that a full copy was interrupted, so the data is incomplete.
	CopyIncomplete bool `json:"partial,omitempty"`
	// DroppedWrites reports that the node has dropped writes before Offset. Priority is then 0,
	// and elections use Node.Priority.
	DroppedWrites bool `json:"unsound,omitempty"`
	// CantSave reports that the node can't write its files, and would reject writes as a master.
	CantSave bool `json:"cant_save,omitempty"`
	// Master reports that the node was a master when it was frozen.
	Master bool `json:"master,omitempty"`
	// Keys is the number of keys.
	Keys int64 `json:"keys"`
	// RecordedReplID and RecordedOffset are the history and offset that the previous process
	// had at least. They are set if the process loaded an append-only file, since
	// it then has a new ReplID.
	RecordedReplID string `json:"held_id,omitempty"`
	RecordedOffset int64  `json:"held_offset,omitempty"`
	// RecordedRole is RoleMaster if the previous process may have accepted writes after that
	// position, and otherwise RoleReplica. Stored bids may lack it.
	RecordedRole string `json:"held_role,omitempty"`
	// Expired is the most keys that the previous process has expired after its orderly stop.
	Expired int64 `json:"expired,omitempty"`

	Rev int64 `json:"-"`
}

// Source says where the data of a server comes from. All but SourceMemory describe a process that
// has not caught up with a master since its start. It may have lost writes that the previous
// process had confirmed.
type Source int

// Sources of a server's data. The last five are append-only files, which the agent has compared
// with its record of the previous process.
const (
	// SourceMemory is a process that has had all of its master's data, or was the master.
	SourceMemory Source = iota
	// SourceNone is a process without persistence that has started with a leftover file, such as
	// its last full copy. The data in it is not the group's.
	SourceNone
	// SourceRDB is an RDB file, which states its own position. Without one, there are no keys.
	SourceRDB
	// SourceWholeFile has at least the recorded size. So it has the data of the previous process,
	// except for about the last second.
	SourceWholeFile
	// SourceUncheckedFile has no recorded size.
	SourceUncheckedFile
	// SourceFailedFile has the recorded size, but the previous process then failed to write to it.
	SourceFailedFile
	// SourceOlderFile lacks the data of the previous process. It is from before that received a
	// full copy, or failed to write a file of unknown size.
	SourceOlderFile
	// SourceCutFile is smaller than recorded, or from before a rewrite.
	SourceCutFile
)

// Restarted reports whether the process has not caught up with a master since its start.
func (s Source) Restarted() bool { return s != SourceMemory }

// AppendOnly reports whether s is an append-only file.
func (s Source) AppendOnly() bool { return s >= SourceWholeFile }

// Checked reports whether s is an append-only file that has at least its recorded size.
func (s Source) Checked() bool { return s == SourceWholeFile || s == SourceFailedFile }

// Outdated reports whether s is an append-only file that lacks data of the previous process.
func (s Source) Outdated() bool {
	return s == SourceFailedFile || s == SourceOlderFile || s == SourceCutFile
}

// storedBid is a Bid as its file has it, with flags in place of the Source.
type storedBid struct {
	bidFields
	Restarted      bool `json:"restarted,omitempty"`
	FileIsLeftover bool `json:"leftover,omitempty"`
	FromAOF        bool `json:"log,omitempty"`
	FileIsIntact   bool `json:"intact,omitempty"`
	FileIsOutdated bool `json:"old,omitempty"`
	FileIsShort    bool `json:"short,omitempty"`
}

// bidFields is a Bid without its methods.
type bidFields Bid

func (b *storedBid) source() Source {
	switch {
	case !b.Restarted:
		return SourceMemory
	case b.FileIsLeftover:
		return SourceNone
	case !b.FromAOF:
		return SourceRDB
	case b.FileIsShort:
		return SourceCutFile
	case b.FileIsOutdated && b.FileIsIntact:
		return SourceFailedFile
	case b.FileIsOutdated:
		return SourceOlderFile
	case b.FileIsIntact:
		return SourceWholeFile
	}
	return SourceUncheckedFile
}

// MarshalJSON implements json.Marshaler.
func (b Bid) MarshalJSON() ([]byte, error) {
	s := b.Source
	return json.Marshal(storedBid{
		bidFields: bidFields(b), Restarted: s.Restarted(), FileIsLeftover: s == SourceNone,
		FromAOF: s.AppendOnly(), FileIsIntact: s.Checked(), FileIsOutdated: s.Outdated(), FileIsShort: s == SourceCutFile,
	})
}

// UnmarshalJSON implements json.Unmarshaler.
func (b *Bid) UnmarshalJSON(data []byte) error {
	var stored storedBid
	if err := json.Unmarshal(data, &stored); err != nil {
		return err
	}
	*b = Bid(stored.bidFields)
	b.Source = stored.source()
	return nil
}

// Encode returns the contents of the file.
func (b Bid) Encode() []byte { return encode(b) }
