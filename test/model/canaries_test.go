package model

// Each canary replaces a rule in locks.pml by a mistake. The search must then find that the named
// property is violated.
var canaries = []struct{ name, rule, mistake, search, violates string }{
	// Points 1 to 3 of the proof.
	{
		name: "a grant overlooks an entry",
		rule: "ahead(c.owner) < LIMIT", mistake: "ahead(c.owner) <= LIMIT",
		search: "semaphore", violates: "exclusion",
	},
	{
		name: "a waiter skips a dead entry without deleting it",
		rule: "(p > 0 && entry[0])", mistake: "(p > 0 && entry[0] && session[0])",
		search: "frozen mutex", violates: "fencing",
	},
	{
		name: "a write carries no token",
		rule: "(holds(p) && entry[p])", mistake: "holds(p)",
		search: "frozen mutex", violates: "fencing",
	},

	// Points 4 and 5.
	{
		name: "an entry is removed while its session exists",
		rule: "entry[q] && !session[q]", mistake: "entry[q]",
		search: "mutex", violates: "exclusion",
	},
	{
		name: "a session is deleted at any rev",
		rule: "c.op == Expire && c.current[c.owner]", mistake: "c.op == Expire",
		search: "mutex", violates: "exclusion",
	},

	// Point 6.
	{
		name: "a holder is frozen",
		rule: "holds(p) && !valid(p)", mistake: "false",
		search: "mutex", violates: "exclusion",
	},
	{
		name: "clocks drift by 7 percent",
		rule: "DRIFT   5", mistake: "DRIFT   7",
		search: "mutex", violates: "exclusion",
	},
	{
		name: "the deadline has no margin",
		rule: "least(beat[p]) < LASTS", mistake: "least(beat[p]) < LASTS * 10 / 9",
		search: "mutex", violates: "exclusion",
	},
	{
		name: "the deadline counts from the response",
		rule: "beat[c.owner] = c.age", mistake: "beat[c.owner] = 0",
		search: "mutex", violates: "exclusion",
	},
	{
		name: "silence counts from the request",
		rule: "heard(c.owner, i) = true", mistake: "heard(c.owner, i) = true; silence(c.owner, i) = c.age",
		search: "mutex", violates: "exclusion",
	},
	{
		name: "a lower rev dates a heartbeat",
		rule: "when(!misled[i],", mistake: "when(false,",
		search: "mutex", violates: "exclusion",
	},
	{
		name: "notes outlive a failover",
		rule: "each(i) { forget(p, i) }; misled[p] = false;", mistake: "",
		search: "mutex", violates: "exclusion",
	},
	{
		name: "a response from before a failover is noted",
		rule: "Late.undone && Late.owner == p", mistake: "false",
		search: "mutex", violates: "exclusion",
	},

	// Point 7.
	{
		name: "silence counts during an outage",
		rule: "exact(quiet[p]) > GAP", mistake: "false",
		search: "punctual mutex", violates: "sessions survive",
	},

	// Point 8.
	{
		name: "a grant needs neither entry nor session",
		rule: " && entry[c.owner] && session[c.owner]", mistake: "",
		search: "mutex", violates: "tokens rise",
	},
	{
		name: "a grant is accepted after the deadline",
		rule: "c.op == Await && valid(c.owner)", mistake: "c.op == Await",
		search: "mutex", violates: "exclusion",
	},
	{
		name: "a heartbeat succeeds without the session file",
		rule: "c.op == Heartbeat && session[c.owner]", mistake: "c.op == Heartbeat",
		search: "mutex", violates: "exclusion",
	},

	// Lost locks.
	{
		name: "a lost lock keeps its entry",
		rule: "stale(p) || beatDue(p)", mistake: "beatDue(p)",
		search: "punctual mutex", violates: "takeover",
	},

	// The two rules of the waiter.
	{
		name: "the first waiter watches only one holder",
		rule: " || ahead(p) == LIMIT", mistake: "",
		search: "punctual semaphore", violates: "takeover",
	},
	{
		name: "only the first waiter watches",
		rule: "ahead(q) == ahead(p) - 1 || ", mistake: "",
		search: "punctual mutex", violates: "takeover",
	},
	{
		name: "silence counts only while a session is watched",
		rule: "when(c.current[i],", mistake: "when(c.current[i] && watches(c.owner, i),",
		search: "punctual mutex", violates: "takeover",
	},
	{
		name: "a waiter that gives up forgets its notes",
		rule: "inline stop(p) {", mistake: "inline stop(p) { each(i) { forget(p, i) };",
		search: "punctual mutex", violates: "takeover",
	},
}
