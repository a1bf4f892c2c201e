package store

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"weak"
)

func TestForget(t *testing.T) {
	r := newLevel4Rig(t, Config{})
	disk := records{}
	other := r.must("/app/other=1")
	r.must("/app/other=2")
	_, events := r.apply(Command{Kind: Write, Message: "secret message", Ops: parseOps("/x=1", "/app/keys/a=secret", "/app/keys/secret-name=1")})
	message := weak.Make(events[1].origin)
	r.must("/x=2")
	r.system(ForgetFile, "/x")
	save(t, r.s, disk)
	_, events = r.write("/y=1", "/app/keys/a=secret 2")
	unsaved := weak.Make(events[1])
	r.must("/app/keys/a=new")
	last := r.must("-/app/keys/secret-name")
	r.system(ForgetFile, "/app/keys")

	runtime.GC()
	if message.Value() != nil || unsaved.Value() != nil {
		t.Error("a forgotten version or its message is still in memory")
	}
	save(t, r.s, disk)
	for key, value := range disk {
		if strings.Contains(key+value, "secret") {
			t.Errorf("the record %q has %q", key, value)
		}
	}
	if e, _ := r.s.Get("/app/keys/a", 0); string(e.Value()) != "new" {
		t.Errorf("the current value is %q", e.Value())
	}
	if _, err := r.s.Get("/app/other", other); err != nil {
		t.Errorf("another file: %v", err)
	}
	if got := r.s.Reach(mustGlob(t, "/app/**")).Oldest; got != last {
		t.Errorf("the directory above reaches to %d, want %d", got, last)
	}

	r.system(ForgetFile, "/")
	forgets := 0
	r.s.Events(mustGlob(t, ForgetFile), new(Span), func(e *Event) bool { forgets++; return e.Author() == "admin" })
	if forgets != 3 {
		t.Errorf("the history has %d forgets, want all 3", forgets)
	}
}

func TestForgetIsRefused(t *testing.T) {
	forget := func(path string) *Command { return &Command{Kind: System, Ops: parseOps(ForgetFile + "=" + path)} }
	if err := forget("app").Validate(Options{}); !errors.Is(err, ErrBadRequest) {
		t.Errorf("a path without a slash: %v", err)
	}
}

// TestLevel4StopsOlderNodes checks that a node of level 3 can't skip a command of level 4.
func TestLevel4StopsOlderNodes(t *testing.T) {
	for op, want := range map[string]byte{LevelFile + "=3": level3Version, LevelFile + "=4": level4Version, ForgetFile + "=/a": level4Version} {
		b := (&Command{Kind: System, Ops: parseOps(op)}).Append(nil)
		if _, err := DecodeCommand(b); err != nil || b[0] != want {
			t.Errorf("%s has version %d, want %d: %v", op, b[0], want, err)
		}
		b[0] = level3Version + level4Version - b[0]
		if _, err := DecodeCommand(b); err == nil {
			t.Errorf("%s decodes with version %d", op, b[0])
		}
	}
}
