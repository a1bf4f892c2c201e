package liveness

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/internal/timing"
)

// recordVersion is the version of the Record format.
const recordVersion = 1

// Record is the JSON content of a session file.
type Record struct {
	V int `json:"v"`
	// TTLms is the TTL in milliseconds. Zero means that the session is kept: it
	// does not expire.
	TTLms int64 `json:"ttl_ms"`
	// Beat is the number of the heartbeat. Mark is random for each heartbeat, so
	// that the owner recognizes its own heartbeats.
	Beat int64  `json:"beat"`
	Mark string `json:"mark"`
	// Who describes the owner, and Host is its host name.
	Who  string `json:"who,omitempty"`
	Host string `json:"host,omitempty"`
	// Note is the owner's last argument to Session.SetNote.
	Note json.RawMessage `json:"note,omitempty"`
	// Boot, NS and Procs identify the owner's processes on its host. They are empty
	// if the session is anonymous.
	Boot  string `json:"boot,omitempty"`
	NS    string `json:"ns,omitempty"`
	Procs []Proc `json:"procs,omitempty"`
}

// Proc identifies a process by its pid and its start time in clock ticks since
// boot. The start time distinguishes it from a later process with the same pid.
type Proc struct {
	Pid   int    `json:"pid"`
	Start uint64 `json:"start"`
}

// TTL returns the TTL, limited to the range from MinTTL to MaxTTL.
func (r *Record) TTL() time.Duration {
	return min(max(time.Duration(min(r.TTLms, int64(MaxTTL/time.Millisecond)))*time.Millisecond, MinTTL), MaxTTL)
}

// Lasts returns how long the owner may rely on the session after it has sent a
// heartbeat that is acknowledged. It is the TTL less a safety margin.
func (r *Record) Lasts() time.Duration { return timing.Of(r.TTL()).Lasts }

// Kept reports whether the session is kept, so that it never expires.
func (r *Record) Kept() bool { return r.TTLms == 0 }

// ParseRecord decodes the content of a session file.
func ParseRecord(value []byte) (Record, error) {
	var r Record
	if err := json.Unmarshal(value, &r); err != nil {
		return Record{}, fmt.Errorf("session record: %w", err)
	}
	if r.V != recordVersion {
		return Record{}, fmt.Errorf("session record: unknown version %d", r.V)
	}
	return r, nil
}

// HasExited reports whether the owner ran on this host, and its processes have exited.
func (r *Record) HasExited(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*exitGrace)
	defer cancel()
	return !r.Kept() && mayHaveExited(r) && awaitExit(ctx, r) == nil
}

// MayHaveNote reports whether the content of a session file may have a Note. It is much quicker than
// ParseRecord.
func MayHaveNote(value []byte) bool { return bytes.Contains(value, []byte(`"note"`)) }
