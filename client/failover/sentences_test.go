package failover

import (
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
)

func TestCauseOfRegister(t *testing.T) {
	for fields, want := range map[string]Cause{
		`"why":"in other words","cause":"cut-off"`:                        CauseCutOff,
		`"why":"the other servers can't reach the master"`:                CauseCutOff,
		`"why":"promote, while the other servers can't reach the master"`: CauseCutOff,
		`"why":"switch"`: CauseSwitch,
		`"why":"switch, while Redis was restarted"`: "",
		`"why":"the switch to b was not completed"`: CauseSwitchFailed,
	} {
		r, err := ParseRegister([]byte(`{"state":"electing",`+fields+`}`), 1)
		if r.Cause != want || err != nil {
			t.Errorf("%s: cause = %q, %v; want %q", fields, r.Cause, err, want)
		}
	}
}

func TestWarningOfFailsafe(t *testing.T) {
	p, err := PathsOf("g")
	if err != nil {
		t.Fatal(err)
	}
	v := Build(p, map[string]client.File{
		p.Node("a"): {Value: Node{Addr: "a:1", Session: "s"}.Encode()},
		p.Stat("a"): {Value: []byte(`{"warning":"x; failsafe has no effect: y"}`)},
	}, func(string) (bool, time.Time) { return true, time.Time{} })
	if n, _ := v.Node("a"); !n.Stat.NoFailsafe {
		t.Errorf("the warning of an agent of 0.8.0 is read as %+v", n.Stat)
	}
}
