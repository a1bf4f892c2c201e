package address

import (
	"strings"
	"testing"
)

func TestParseJoin(t *testing.T) {
	for in, want := range map[string]string{
		"h1:1,h2:2":               "h1:1 h2:2",
		"doozer:8046":             "doozer:8046",
		"doozer:8046,h2:2":        "doozer:8046 h2:2",
		"doozer:?ca=h1:1&ca=h2:2": "h1:1 h2:2",
		"doozer:ca=h1:1":          "h1:1",
		"doozer:":                 "", // an error
		"doozer:?srv=doozer":      "",
		"doozer:8046,h2":          "",
	} {
		got, err := ParseJoin(in)
		if strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("ParseJoin(%q) = %q, %v; want %q", in, got, err, want)
		}
	}
}

func TestParseCluster(t *testing.T) {
	for _, c := range []struct {
		in, want string // names in order of id, or part of the error
		bad      bool
	}{
		{in: "a=h1:1,b=h2:1,c=h3:1", want: "a b c"},
		{in: "c=h3:1, a=h1:1 ,b=h2:1", want: "a b c"},
		{in: "solo=127.0.0.1:8056", want: "solo"},
		{in: "e=h:1,d=h:2,c=h:3,b=h:4,a=h:5", want: "a b c d e"},
		{in: "a=[::1]:8056", want: "a"},
		{in: "", want: "is not NAME=HOST:PORT", bad: true},
		{in: "a", want: "is not NAME=HOST:PORT", bad: true},
		{in: "=h:1", want: "is not a node name", bad: true},
		{in: "a/b=h:1", want: "is not a node name", bad: true},
		{in: "..=h:1", want: "is not a node name", bad: true},
		{in: strings.Repeat("n", 65) + "=h:1", want: "is not a node name", bad: true},
		{in: "a=h", want: "is not HOST:PORT", bad: true},
		{in: "a=h:0", want: "no port from 1", bad: true},
		{in: "a=h:65536", want: "no port from 1", bad: true},
		{in: "a=:8056", want: "no host that others could dial", bad: true},
		{in: "a=0.0.0.0:8056", want: "no host that others could dial", bad: true},
		{in: "a=h1:1,a=h2:1,b=h3:1", want: "names node a twice", bad: true},
		{in: "a=h1:1,b=h1:1,c=h3:1", want: "same address", bad: true},
		{in: "a=h1:1,b=h2:1", want: "has 2 nodes; a cluster has 1, 3 or 5", bad: true},
		{in: "a=h:1,b=h:2,c=h:3,d=h:4", want: "has 4 nodes", bad: true},
	} {
		got, err := ParseCluster(c.in)
		switch {
		case c.bad && (err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("parseCluster(%q) = %v, %v; want an error with %q", c.in, got, err, c.want)
		case !c.bad && (err != nil || strings.Join(Names(got), " ") != c.want):
			t.Errorf("parseCluster(%q) = %v, %v; want %s", c.in, Names(got), err, c.want)
		}
	}
}
