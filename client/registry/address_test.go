package registry

import (
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/internal/format/instance"
)

// The tests of the Python and JavaScript clients use the same addresses.
func TestAddressesWithMarkup(t *testing.T) {
	var addrs struct{ Plain, Markup []string }
	text, err := os.ReadFile("testdata/addresses.json")
	if err := errors.Join(err, json.Unmarshal(text, &addrs)); err != nil {
		t.Fatal(err)
	}
	for _, addr := range slices.Concat(addrs.Plain, addrs.Markup) {
		set := Instances([]client.File{{Value: recipe.JSON(instance.Record{V: instance.Version, Addr: addr})}})
		if listed := len(set) == 1; listed != slices.Contains(addrs.Plain, addr) {
			t.Errorf("%q is listed: %v", addr, listed)
		}
	}
	for _, addr := range addrs.Markup {
		if _, err := (Instance{Addr: addr}).Encode(); !errors.Is(err, ErrBadAddr) {
			t.Errorf("a program can register %q, which readers skip: %v", addr, err)
		}
	}
}

// The test of the web UI uses the same files.
func TestFilesWrittenByHand(t *testing.T) {
	var files struct {
		Listed, Other []string
		Skipped       map[string]string // a part of the reason, by value
	}
	text, err := os.ReadFile("testdata/files.json")
	if err := errors.Join(err, json.Unmarshal(text, &files)); err != nil {
		t.Fatal(err)
	}
	isListed := func(value string) bool { return len(Instances([]client.File{{Value: []byte(value)}})) == 1 }
	for _, value := range files.Listed {
		if !isListed(value) {
			t.Errorf("%q is not listed", value)
		}
	}
	for _, value := range files.Other {
		if isListed(value) || instance.Resembles([]byte(value)) {
			t.Errorf("%q is taken for an instance", value)
		}
	}
	for value, reason := range files.Skipped {
		if isListed(value) || !instance.Resembles([]byte(value)) {
			t.Errorf("%q is listed, or skipped in silence", value)
		}
		if _, err := instance.Decode([]byte(value)); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%q: got the reason %v, want %q", value, err, reason)
		}
	}
}
