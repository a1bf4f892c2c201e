package failover

import "testing"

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
