package jsonsize

import (
	"encoding/json"
	"strings"
	"testing"
)

var samples = map[string]int{
	``:                            0,
	`{"a": 1, "b": 2}`:            0,
	`[ ]`:                         0,
	`[1, "a", {}, [], null]`:      5,
	`{"a": [[1, 2], {"b": [3]}]}`: 5,
	`["[1,2,3]", "\",[", "\\"]`:   3,
	`[{"a": 1, "b": 2}] [1, 2]`:   3,
	`]]}[1,2`:                     2,
	`["\`:                         1,
}

func TestElements(t *testing.T) {
	for text, want := range samples {
		if got := Elements([]byte(text)); got != want {
			t.Errorf("%s: %d elements, want %d", text, got, want)
		}
	}
	if got := Elements([]byte(strings.Repeat("[", 3*maxDepth))); got != maxDepth {
		t.Errorf("%d elements of nested arrays, want only those that a decoder reads", got)
	}
}

// FuzzElements compares Elements with a count of the decoded elements. That can only be lower,
// because of duplicate members.
func FuzzElements(f *testing.F) {
	for text := range samples {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var v any
		got := Elements(text)
		if json.Unmarshal(text, &v) == nil && got < decodedElements(v) {
			t.Errorf("%d elements, want %d", got, decodedElements(v))
		}
	})
}

func decodedElements(v any) (n int) {
	switch v := v.(type) {
	case []any:
		for _, element := range v {
			n += 1 + decodedElements(element)
		}
	case map[string]any:
		for _, member := range v {
			n += decodedElements(member)
		}
	}
	return n
}
