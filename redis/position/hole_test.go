package position

import "testing"

func TestHole(t *testing.T) {
	m := newMaster()
	for _, step := range []struct {
		name   string
		change func()
		want   bool
	}{
		{"a write fails during a rewrite", func() { m.in.Failing, m.in.Rewriting, m.in.Rewrites = true, true, 3 }, true},
		{"that rewrite succeeds", func() { m.in.Failing, m.in.Rewriting, m.in.Rewritten = false, false, true }, true},
		{"the agent restarts", func() { m.Recorder = Open("a", &m.dir) }, true},
		{"the counter is reset", func() { m.in.Rewrites = 0 }, true},
		{"another rewrite begins", func() { m.in.Rewriting, m.in.Rewrites = true, 1 }, true},
		{"it fails", func() { m.in.Rewriting, m.in.Rewritten = false, false }, true},
		{"the next one succeeds", func() { m.in.Rewrites, m.in.Rewritten = 2, true }, false},
		{"a write fails again", func() { m.in.Failing = true }, true},
		{"another process has loaded the file", func() { m.in.Failing, m.local.RunID = false, "2" }, false},
	} {
		step.change()
		m.look(syncTime)
		if got := m.HasHole(&m.local); got != step.want {
			t.Errorf("%s: a hole is %t, want %t", step.name, got, step.want)
		}
	}
}
