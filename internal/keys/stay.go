package keys

import "errors"

// Stay selects the nodes at which a client keeps its calls and watches. The zero
// value lets calls follow the leader.
type Stay string

// The values of the line stay in a key file, and of the parameter stay in a URI.
const (
	// StayNamed uses only the nodes that the key file or the URI names.
	StayNamed Stay = "named"
	// StayNearest uses the member with the shortest round trip.
	StayNearest Stay = "nearest"
)

// ParseStay parses the values of a line or parameter stay. There must be exactly
// one.
func ParseStay(values []string) (Stay, error) {
	if len(values) != 1 || values[0] != string(StayNamed) && values[0] != string(StayNearest) {
		return "", errors.New("stay must be either named or nearest")
	}
	return Stay(values[0]), nil
}
