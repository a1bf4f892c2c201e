package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Expiry is a credential that expires.
type Expiry struct {
	Identity string
	Kind     string // "key", "token" or "cert"
	// Issued is the time at which the credential was issued, or zero if that is unknown.
	Issued time.Time
	Until  time.Time
	// Expired is set if Until has passed.
	Expired bool
}

// maxWarning is the longest time before an expiry at which Due reports it.
const maxWarning = 30 * 24 * time.Hour

// issuedPrefix begins a comment with the time at which the credential on the next line
// was issued. It is a comment because it grants nothing, and stored rules have that form.
const issuedPrefix = "# issued "

// IssuedLine returns the line to put before a credential that was issued at t.
func IssuedLine(t time.Time) string { return issuedPrefix + t.UTC().Format(time.RFC3339) + "\n" }

// parseIssued returns the time in a result of IssuedLine, or zero for any other line.
func parseIssued(line string) time.Time {
	text, ok := strings.CutPrefix(strings.TrimSpace(line), issuedPrefix)
	if t, err := time.Parse(time.RFC3339, text); ok && err == nil {
		return t
	}
	return time.Time{}
}

// Due reports whether the credential expires soon: when less than a quarter of its
// lifetime and less than 30 days remain, as for the certificates of nodes. If its
// lifetime is unknown, the 30 days decide.
func (e *Expiry) Due(now time.Time) bool {
	left := e.Until.Sub(now)
	return left > 0 && left < min(maxWarning, e.Until.Sub(e.Issued)/4)
}

// String returns a warning with the remedy.
func (e *Expiry) String() string {
	verb, or := "expires", ""
	if e.Expired {
		verb, or = "expired", ", or remove it from the rule"
	}
	return fmt.Sprintf("the %s of %s %s on %s: %s%s",
		e.Kind, e.Identity, verb, e.Until.UTC().Format(time.DateTime+" UTC"), e.renewal(), or)
}

// renewal returns the advice for an admin.
func (e *Expiry) renewal() string {
	switch e.Kind {
	case "key":
		return fmt.Sprintf("create another with 'doozer access add %s%s --new-key'", e.Identity, e.lifetimeFlag())
	case "token":
		return fmt.Sprintf("create another with 'doozer access add %s%s --token'", e.Identity, e.lifetimeFlag())
	}
	// A new certificate has the same name, so its line must change.
	return fmt.Sprintf("change its date with 'doozer edit %s/%s'", Dir, e.Identity)
}

// lifetimeFlag returns the flag that gives a successor the same lifetime. Without it, the
// successor never expires. The result is empty if the lifetime is unknown or too short.
func (e *Expiry) lifetimeFlag() string {
	const day = 24 * time.Hour
	switch life := e.Until.Sub(e.Issued); {
	case e.Issued.IsZero() || life < time.Minute:
		return ""
	case life%day == 0:
		return fmt.Sprintf(" --for %dd", life/day)
	default:
		return " --for " + life.String()
	}
}

// Due returns the credentials that expire soon, in order of their expiry times. One that
// has expired remains in the list until the rule has a later one of its kind.
func (r *Rule) Due(now time.Time) (list []Expiry) {
	for credential, until := range r.Until {
		kind, _, _ := strings.Cut(credential, " ")
		e := Expiry{Identity: r.Name, Kind: kind, Issued: r.issued[credential], Until: until, Expired: !until.After(now)}
		outlasts := func(other string) bool {
			t, expires := r.Until[other]
			return strings.HasPrefix(other, kind+" ") && (!expires || t.After(until))
		}
		if e.Due(now) || e.Expired && !slices.ContainsFunc(r.Credentials, outlasts) {
			list = append(list, e)
		}
	}
	slices.SortFunc(list, byExpiry)
	return list
}

// Due is like Rule.Due for all rules.
func (t *Table) Due(now time.Time) (list []Expiry) {
	for _, r := range t.rules {
		list = append(list, r.Due(now)...)
	}
	slices.SortFunc(list, byExpiry)
	return list
}

func byExpiry(a, b Expiry) int {
	return cmp.Or(a.Until.Compare(b.Until), cmp.Compare(a.Identity, b.Identity), cmp.Compare(a.Kind, b.Kind))
}
