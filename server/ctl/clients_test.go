package ctl

import "testing"

func TestClientsWarning(t *testing.T) {
	for clients, want := range map[int]bool{0: false, 7999: false, 8000: true, 10_000: true} {
		if got := ClientsWarning(clients, 10_000); (got != "") != want {
			t.Errorf("%d clients: warning %q, want one: %v", clients, got, want)
		}
	}
}
