package access

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/server/access"
)

// lifetime is the value of --for: a duration, also in days. Zero means no limit.
type lifetime time.Duration

const day = 24 * time.Hour

// maxLifetime bounds a lifetime, because a time beyond the year 9999 has no text
// format.
const maxLifetime = 100 * 365 * day

// Set implements pflag.Value.
func (l *lifetime) Set(s string) error {
	d, err := time.ParseDuration(s)
	if days, ok := strings.CutSuffix(s, "d"); ok {
		var n int
		n, err = strconv.Atoi(days)
		d = time.Duration(min(max(n, 0), int(maxLifetime/day)+1)) * day
	}
	if err != nil || d < time.Minute || d > maxLifetime {
		return fmt.Errorf("use a time from 1m to %dd, such as 90d or 12h", maxLifetime/day)
	}
	*l = lifetime(d)
	return nil
}

// String implements pflag.Value.
func (l *lifetime) String() string {
	switch d := time.Duration(*l); {
	case d == 0:
		return ""
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	default:
		return d.String()
	}
}

// Type implements pflag.Value.
func (*lifetime) Type() string { return "time" }

// apply returns the lines for a credential that is created now.
func (l lifetime) apply(credential string, now time.Time) string {
	if l == 0 {
		return credential
	}
	return access.IssuedLine(now) + credential + " until " + now.Add(time.Duration(l)).UTC().Format(time.RFC3339)
}

// expiries describes when the proofs expire, in order of time. It is empty if none
// does.
func (j *ruleJSON) expiries() string {
	proofs := slices.SortedFunc(maps.Keys(j.Until), func(a, b string) int {
		return cmp.Or(j.Until[a].Compare(j.Until[b]), cmp.Compare(a, b))
	})
	var texts []string
	for _, proof := range proofs {
		kind, _, _ := strings.Cut(proof, " ")
		verb := "expires"
		if !time.Now().Before(j.Until[proof]) {
			verb = "expired"
		}
		texts = append(texts, fmt.Sprintf("%s %s %s", kind, verb, j.Until[proof].UTC().Format("2006-01-02 15:04 UTC")))
	}
	if texts == nil {
		return ""
	}
	return " (" + strings.Join(texts, ", ") + ")"
}

// warnExpiring prints a warning for each proof of a rule that expires soon or has expired.
func (c *command) warnExpiring(name string, text []byte) {
	r, err := access.Parse(name, string(text))
	if err != nil {
		return // the list shows the error
	}
	for _, e := range r.Due(time.Now()) {
		c.Warn(e.String())
	}
}
