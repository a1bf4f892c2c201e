package registry

import (
	"encoding/json"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
)

// The tests of the Python and JavaScript clients use the same addresses.
func TestAddressesWithMarkup(t *testing.T) {
	var addrs struct{ Plain, Markup []string }
	text, err := os.ReadFile("testdata/addresses.json")
	if err := errors.Join(err, json.Unmarshal(text, &addrs)); err != nil {
		t.Fatal(err)
	}
	for _, addr := range slices.Concat(addrs.Plain, addrs.Markup) {
		set := Instances([]client.File{{Value: recipe.JSON(record{V: recordVersion, Addr: addr})}})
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
