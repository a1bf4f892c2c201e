package livestate

import (
	"bytes"
	"encoding/json"
)

// WebSession has the fields that mark a session which the nodes keep for an HTTP client.
type WebSession struct {
	// By is the identity that opened the session.
	By string `json:"by,omitempty"`
	// Epoch is the store's epoch when the session was opened. A restore ends the
	// session, although the backup may contain its file.
	Epoch uint64 `json:"epoch"`
}

// WebOwner returns the identity for which a node would keep the session with the given content,
// or "".
func WebOwner(session []byte) string {
	if !mayHaveEpoch(session) {
		return ""
	}
	var s WebSession
	if json.Unmarshal(session, &s) != nil || s.Epoch == 0 {
		return ""
	}
	return s.By
}

// mayHaveEpoch reports whether session may have the field Epoch. It is much faster than decoding,
// which matters because nodes check every heartbeat. Package json also accepts a field's name with
// capitals or escapes.
func mayHaveEpoch(session []byte) bool {
	return bytes.Contains(bytes.ToLower(session), []byte("epoch")) || bytes.Contains(session, []byte(`\`))
}
