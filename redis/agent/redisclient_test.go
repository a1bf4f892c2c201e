package agent

import "testing"

// TestKeys checks that keys adds up the keys of all databases.
func TestKeys(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int64{
		"":                                   0,
		"db0:keys=1,expires=0,avg_ttl=0\r\n": 1,
		"db15:keys=2,expires=0\r\ndb16:keys=3\r\n":                   5,
		"db20:keys=500,expires=0,avg_ttl=0\r\n":                      500,
		"db0:keys=1\r\ndb4095:keys=7\r\ndbx:keys=9\r\ndb:keys=9\r\n": 8,
	} {
		if got := parseInfo(text).keys(); got != want {
			t.Errorf("%q: %d keys, want %d", text, got, want)
		}
	}
}
