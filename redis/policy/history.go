package policy

import (
	"slices"

	"github.com/doozer-store/doozer/client/failover"
)

// This file relates the data of a server to the history of its group.

// DivergedAt returns the failover that ended the history of a Redis, if that Redis has
// more of the history than the node that was promoted. No other server has the
// additional writes.
func DivergedAt(v *failover.View, local *RedisState) *failover.Hist {
	for i := len(v.History) - 1; i >= 0; i-- {
		h := &v.History[i]
		if h.ReplID != "" && h.ReplID == local.ReplID && h.NewReplID != local.ReplID {
			if local.Offset > h.Offset {
				return h
			}
			return nil
		}
	}
	return nil
}

// locate maps a position in a replication history to the history of the register. A
// server that has all of the history id up to offset shares the register's history
// up to at. whole reports that the server has nothing beyond at. at is -1 if the
// register's history did not develop from id.
func locate(v *failover.View, id string, offset int64) (at int64, whole bool) {
	r := &v.Register
	at = offset
	for range len(v.History) + 1 {
		switch id {
		case "":
			return -1, false
		case r.ReplID:
			return at, at == offset
		case r.ReplID2:
			at = min(at, r.StartOffset)
			return at, at == offset
		}
		i := len(v.History) - 1
		for i >= 0 && (v.History[i].ReplID != id || v.History[i].NewReplID == id) {
			i--
		}
		if i < 0 {
			break
		}
		id = v.History[i].NewReplID
		at = min(at, v.History[i].Offset)
	}
	return -1, false
}

// MayHaveUniqueData reports whether a Redis may have keys that the current master lacks, and
// would lose them by becoming a replica.
func MayHaveUniqueData(v *failover.View, local *RedisState) bool {
	switch {
	case DivergedAt(v, local) != nil:
		return true
	case local.Keys == 0 || local.CopyIncomplete:
		return false
	case local.OnlyRecordedHistory && masterHasAllOf(v, local.RecordedReplID):
		return false
	case inheritedByMaster(v, local):
		return false
	}
	if local.ReplID2 != "" && local.Offset < local.SecondReplOffset {
		// Redis has not written anything since its promotion.
		if _, whole := locate(v, local.ReplID2, local.Offset); whole {
			return false
		}
	}
	_, whole := locate(v, local.ReplID, local.Offset)
	return !whole
}

// inheritedByMaster reports whether the master began with all data of a Redis, according to
// Hist.Inherited.
func inheritedByMaster(v *failover.View, local *RedisState) bool {
	return slices.ContainsFunc(v.History, func(h failover.Hist) bool {
		if h.NewReplID != v.Register.ReplID {
			return false
		}
		before := failover.View{Register: failover.Register{ReplID: h.Inherited.ReplID}, History: v.History}
		at, whole := locate(&before, local.ReplID, local.Offset)
		return whole && at <= h.Inherited.Offset
	})
}

// masterHasAllOf reports whether the master has every write of the history id, because each master
// since has passed on all of its data.
//
// Offsets can't show that for an append-only file. It may have more than its agent has
// recorded, even from a later master.
func masterHasAllOf(v *failover.View, id string) bool {
	for i := range v.History {
		if h := &v.History[i]; id != v.Register.ReplID && passedOn(h, id) {
			id = h.NewReplID
		}
	}
	return id == v.Register.ReplID
}

// passedOn reports whether the new master began with every write of the history id.
func passedOn(h *failover.Hist, id string) bool {
	if _, droppedWrites := h.Lost[h.To]; droppedWrites || h.AcceptedLoss {
		return false
	}
	if h.HandedOver {
		return h.ReplID == id
	}
	return h.Inherited.OrderlyStopEpoch != 0 && h.Inherited.ReplID == id
}

// HasGroupHistory reports whether the history of a Redis is, or once was, the history of the
// group.
func HasGroupHistory(v *failover.View, local *RedisState) bool {
	return isGroupHistory(v, local.ReplID) || isGroupHistory(v, local.ReplID2)
}

func isGroupHistory(v *failover.View, id string) bool {
	switch id {
	case "":
		return false
	case v.Register.ReplID, v.Register.ReplID2:
		return true
	}
	return slices.ContainsFunc(v.History, func(h failover.Hist) bool { return id == h.ReplID || id == h.NewReplID })
}
