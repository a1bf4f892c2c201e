package httpapi

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"
)

// twinFile is a file for package json.
type twinFile struct {
	Path    string  `json:"path"`
	Dir     bool    `json:"dir,omitempty"`
	Kind    string  `json:"kind,omitempty"`
	Rev     int64   `json:"rev"`
	Len     int64   `json:"len"`
	Time    string  `json:"time"`
	Author  string  `json:"author"`
	Message string  `json:"message"`
	Hash    string  `json:"hash,omitempty"`
	Value   *string `json:"value,omitempty"`
	Base64  *string `json:"value_base64,omitempty"`
	Created int64   `json:"created,omitempty"`
	Version int64   `json:"version,omitempty"`
}

func twinOf(f *jsonFile) twinFile {
	twin := twinFile{
		Path: f.path, Dir: f.dir, Kind: f.kind, Rev: f.rev, Len: f.len, Time: formatTime(f.time),
		Author: f.author, Message: f.message, Created: f.created, Version: f.version,
	}
	if f.hash != 0 {
		twin.Hash = fmt.Sprintf("%016x", f.hash)
	}
	switch {
	case f.hasValue && utf8.Valid(f.value):
		twin.Value = new(string(f.value))
	case f.hasValue:
		twin.Base64 = new(base64.StdEncoding.EncodeToString(f.value))
	}
	return twin
}

// TestEncoder compares the encoder with package json, and checks that it sends small parts.
func TestEncoder(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	texts := []string{"", "plain", `"`, `\`, "\n", "\x01", "\x7f", "<&>", "é", "\u2028", "😀"}
	text := func(most int) string {
		return texts[rng.IntN(len(texts))] + strings.Repeat(texts[rng.IntN(len(texts))], rng.IntN(most))
	}
	var got, want strings.Builder
	e := encoder{send: func(part []byte) error {
		if len(part) > flushBytes+7*valuePiece {
			t.Fatalf("a part of %d bytes", len(part))
		}
		got.Write(part)
		return nil
	}}
	for i := range 300 {
		f := jsonFile{
			path: text(3), dir: i%3 == 0, kind: []string{"", "set"}[i%2], rev: int64(i), len: rng.Int64(), time: rng.Int64N(3) * 1e15,
			author: text(3), message: text(3), hash: rng.Uint64N(2), hasValue: i%5 > 0, created: rng.Int64N(2), version: rng.Int64N(2),
			value: []byte(text(20_000) + []string{"", "", "\xff"}[i%3]),
		}
		e.file(&f)
		want.Write(encode(twinOf(&f)))
	}
	if e.flush() != nil || got.String() != want.String() {
		t.Error("the JSON differs from that of package json")
	}
	if cap(e.buf) > maxIdleBuffer {
		t.Errorf("an idle encoder keeps %d bytes", cap(e.buf))
	}
}
