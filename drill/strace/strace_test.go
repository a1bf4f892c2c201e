package strace

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestProbeNamesTheFix(t *testing.T) {
	restricted, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct{ path, want string }{
		{t.TempDir(), "apt install strace"},
		{restricted + ":/usr/bin:/bin", "ptrace_scope=0"},
	}
	for _, tt := range tests {
		t.Setenv("PATH", tt.path)
		if err := Probe(); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("Probe() with PATH=%s = %v, want an error with %q", tt.path, err, tt.want)
		}
	}
}
