package agent

import "testing"

func TestWithoutExpirations(t *testing.T) {
	const (
		set  = "*1\r\n$3\r\nSET\r\n"
		del  = "*1\r\n$3\r\nDEL\r\n"
		from = 100
	)
	for _, row := range []struct {
		name, stream string
		gateEnd      int
		want         string
		warns        bool
	}{
		{"after the gate", set + del + del, from + len(set+del), set + del, false},
		{"the gate's end is unknown", set + del, 0, set + del, true},
		{"nothing is in doubt", del + set, 0, del + set, false},
	} {
		got, warning := withoutExpirations([]byte(row.stream), from, int64(row.gateEnd))
		if string(got) != row.want || (warning != "") != row.warns {
			t.Errorf("%s: got %q and the warning %q", row.name, got, warning)
		}
	}
}
