package failover

import "strings"

// Agents of 0.8.0 publish only the sentences, without Register.Cause and Stat.NoFailsafe. This file
// fills in those fields while such agents may run beside today's.

func causeOf(why string) Cause {
	switch {
	case strings.HasSuffix(why, "the other servers can't reach the master"):
		return CauseCutOff
	case why == VerbSwitch:
		return CauseSwitch
	case strings.HasPrefix(why, "the switch to "):
		return CauseSwitchFailed
	}
	return ""
}

func warnsOfFailsafe(warning string) bool {
	return strings.Contains(warning, "failsafe has no effect")
}
