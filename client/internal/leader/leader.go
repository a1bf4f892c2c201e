// Package leader defines the file that names the leader of an election.
package leader

import (
	"encoding/json"

	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session/line"
)

// Mode is the mode of an election's queue.
const Mode = "election"

// version is the version of the format of value.
const version = 1

// value is the content of the file.
type value struct {
	V     int    `json:"v"`
	Term  int64  `json:"term"`
	Value string `json:"value"`
}

// Path returns the path of the file for an election.
func Path(name string) string { return line.Root + "/" + name + "/val" }

// Encode returns the content of the file for a term and the text of its leader.
func Encode(term int64, text string) []byte {
	return recipe.JSON(value{V: version, Term: term, Value: text})
}

// Decode is the inverse of Encode. The term is 0 if content is empty or invalid.
func Decode(content []byte) (term int64, text string) {
	var v value
	if json.Unmarshal(content, &v) != nil || v.V != version {
		return 0, ""
	}
	return v.Term, v.Value
}
