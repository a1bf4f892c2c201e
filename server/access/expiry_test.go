package access

import (
	"strings"
	"testing"
	"time"
)

// The advice must not replace a credential that expires with one that doesn't.
func TestRenewalKeepsLifetime(t *testing.T) {
	now := time.Now()
	for life, want := range map[time.Duration]string{90 * 24 * time.Hour: "ci --for 90d --token'", 12 * time.Hour: "ci --for 12h0m0s --token'"} {
		e := Expiry{Identity: "ci", Kind: "token", Issued: now, Until: now.Add(life)}
		if got := e.String(); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
