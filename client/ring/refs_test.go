package ring_test

import (
	"errors"
	"strings"
	"testing"

	. "github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

func TestAddress(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "10.0.0.1:6379": "10.0.0.1:6379", "10.0.0.1:6379\n": "10.0.0.1:6379", " a \n\n": " a \n", "[::1]:1": "[::1]:1",
		"10.0.0.1:6379\r\n": "10.0.0.1:6379", "\ufeffa:1\r\n": "a:1", "\ufeff{\"addr\":\"a:1\"}\r\n": "a:1",
		`{"addr":"a:1"}`:     "a:1",
		`{"addr":""}` + "\n": "",
		`{"state":"running","node":"n1","addr":"a:1"}`:     "a:1",
		`{"state":"switching","addr":"a:1","to":"n2"}`:     "a:1",
		`{"state":"electing","prev":"n1"}`:                 "",
		`{"state":"promoting","node":"n2","addr":"b:1"}`:   "",
		`{"addr":"a:1","more":{"addr":"no"},"list":[1,2]}`: "a:1",
	} {
		if got, err := Address([]byte(text)); got != want || err != nil {
			t.Errorf("%q is at %q, %v, want %q", text, got, err, want)
		}
	}
	for text, want := range map[string]error{
		"\xff": ErrRefText, strings.Repeat("x", MaxRefText+1): ErrRefText, `{"addr":`: ErrRefJSON, `{"addr":7}`: ErrRefJSON,
		`{"state":"running"}`: ErrRefJSON, `{}`: ErrRefJSON, `{"addr":"a"} x`: ErrRefJSON,
	} {
		if got, err := Address([]byte(text)); got != "" || !errors.Is(err, want) {
			t.Errorf("%.80q is at %q, %v, want %v", text, got, err, want)
		}
	}
}

// A node whose Ref is the register of a group has the address of the group's
// master.
func TestLiveRegister(t *testing.T) {
	c := connect(startStore(t))
	f := &File{}
	if err := f.Add("G1", Spec{Ref: "/redis/g1/master"}); err != nil {
		t.Fatal(err)
	}
	if _, err := Create(t.Context(), c, "redis", f); err != nil {
		t.Fatal(err)
	}
	l := open(t, c, "redis", Config{Patience: hang})
	for _, step := range []struct{ register, want string }{
		{`{"state":"running","node":"n1","addr":"10.0.0.1:6379","session":"1.a"}`, "10.0.0.1:6379"},
		{`{"state":"electing","prev":"n1"}`, ""},
		{`{"state":"promoting","node":"n2","addr":"10.0.0.2:6379","session":"1.b"}`, ""},
		{`{"state":"running","node":"n2","addr":"10.0.0.2:6379","session":"1.b"}`, "10.0.0.2:6379"},
		{`{"state":"switching","node":"n2","addr":"10.0.0.2:6379","session":"1.b","to":"n1"}`, "10.0.0.2:6379"},
		{`{"state":"running","node":"n1","addr":"10.0.0.1:6379","session":"1.a"}`, "10.0.0.1:6379"},
	} {
		set(t, c, "/redis/g1/master", step.register)
		poll.Until(t, step.register, func() bool { return l.Ring().Node("G1").Addr == step.want })
	}
	set(t, c, "/redis/g1/master", "{")
	poll.Until(t, "the invalid register is reported", func() bool { return errors.Is(l.Status().Err, ErrRefJSON) })
	if addr := l.Ring().Node("G1").Addr; addr != "" {
		t.Errorf("an invalid register has the address %q", addr)
	}
}
