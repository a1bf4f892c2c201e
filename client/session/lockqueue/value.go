package lockqueue

import (
	"context"
	"encoding/json"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// The holder of a queue may publish a text in the file val. In an election it is the leader's
// value. In a lock it is a note, which replaces the Why of the holder's entry.

// ElectionMode is the Mode of an election's queue.
const ElectionMode = "election"

// valueRecord is the content of the file val. Term is the token of the holder that has written it.
type valueRecord struct {
	V     int    `json:"v"`
	Term  int64  `json:"term"`
	Value string `json:"value"`
	// Memo is for later holders. A file that has one outlasts the queue.
	Memo json.RawMessage `json:"memo,omitempty"`
}

// ValuePath returns the path of a queue's file val.
func ValuePath(name string) string { return livestate.LockDir + name + "/val" }

// EncodeValue returns the content of that file for the text of the holder with a token.
func EncodeValue(token int64, text string) []byte {
	return recipe.JSON(valueRecord{V: entryVersion, Term: token, Value: text})
}

// DecodeValue is the inverse of EncodeValue. The token is 0 if content is empty or invalid.
func DecodeValue(content []byte) (token int64, text string) {
	var v valueRecord
	if json.Unmarshal(content, &v) != nil || v.V != entryVersion {
		return 0, ""
	}
	return v.Term, v.Value
}

// SetNote makes ReadAll, and so "doozer locks", show text in place of the entry's Why. An empty
// text removes the note. A lock has only one note, so it should have only one holder.
//
// Unless memo is nil, SetNote also leaves it for later holders. It must be encoded as a JSON object.
func (g *Grant) SetNote(ctx context.Context, text string, memo any) error {
	v := valueRecord{V: entryVersion, Term: g.Token(), Value: text}
	if memo != nil {
		v.Memo = recipe.JSON(memo)
	}
	_, err := g.Txn(ctx, client.Txn{Do: []client.Op{client.SetOp(ValuePath(g.entry.Name()), recipe.JSON(v))}})
	return err
}

// DecodeMemo returns the memo in the content of the file val, or nil.
func DecodeMemo(content []byte) json.RawMessage {
	var v valueRecord
	if json.Unmarshal(content, &v) != nil {
		return nil
	}
	return v.Memo
}

// applyNote gives the note in the file val to the entry that has written it.
func (s *State) applyNote(val []byte) {
	token, note := DecodeValue(val)
	if s.Conf.Mode == ElectionMode && len(s.Entries) > 0 && s.Entries[0].Rev == token {
		s.Value = note
	}
	for i := range s.Entries {
		if s.Entries[i].Rev == token && note != "" && s.Conf.Mode != ElectionMode {
			s.Entries[i].Why = note
		}
	}
}
