package main

import (
	"log/slog"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/doozer-store/doozer/internal/testutil/output"
)

// parsed returns the settings from a command line and an environment, and the warnings.
func parsed(t *testing.T, args, env []string) (*program, string) {
	t.Helper()
	p := &program{env: env}
	root := p.rootCommand()
	if err := root.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	if err := p.readEnv(root); err != nil {
		t.Fatal(err)
	}
	var log output.Buffer
	warnEmptyFlags(root.Flags(), slog.New(slog.NewTextHandler(&log, nil)))
	return p, log.String()
}

// TestEveryFlagCanBeEmpty checks that an empty flag or variable means the default.
func TestEveryFlagCanBeEmpty(t *testing.T) {
	want, _ := parsed(t, nil, nil)
	(&program{}).rootCommand().Flags().VisitAll(func(f *pflag.Flag) {
		variable := envPrefix + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		for _, c := range []struct{ args, env []string }{
			{args: []string{"--" + f.Name + "="}}, {env: []string{variable + "="}}, {env: []string{variable + "= \r"}},
		} {
			got, log := parsed(t, c.args, c.env)
			if !reflect.DeepEqual(got.cfg, want.cfg) || got.log != want.log || !strings.Contains(log, "flag=--"+f.Name+" ") {
				t.Errorf("%q: %+v, %+v, log %q", c, got.cfg, got.log, log)
			}
		}
	})
}

func TestSizesOfFlags(t *testing.T) {
	p, _ := parsed(t, []string{"--max-value", "64.0 KiB"}, []string{"DOOZERD_CHECKPOINT_BYTES=16Mi"})
	if p.cfg.MaxValue != 64<<10 || p.cfg.CheckpointBytes != 16<<20 {
		t.Errorf("%d and %d bytes", p.cfg.MaxValue, p.cfg.CheckpointBytes)
	}
}

func TestOnlyNumbersCanBeZero(t *testing.T) {
	for arg, want := range map[string]bool{
		"--data-dir=0":  false,
		"--name=0s":     false,
		"--history=0":   true,
		"--max-value=0": true,
		"--heartbeat=0": true,
	} {
		_, log := parsed(t, []string{arg}, nil)
		if strings.Contains(log, "using its default") != want {
			t.Errorf("%s logs %q; want a warning: %t", arg, log, want)
		}
	}
}

// TestCommandsRefuseEmptyFlags covers the commands, whose flags have no such meaning.
func TestCommandsRefuseEmptyFlags(t *testing.T) {
	t.Chdir(t.TempDir())
	args := map[string][]string{"init": {"a=h1"}, "look": {"backup"}, "verify": {"backup"}}
	for _, cmd := range (&program{}).rootCommand().Commands() {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			var out output.Buffer
			p := &program{stdout: &out, stderr: &out}
			line := append([]string{cmd.Name(), "--" + f.Name + "="}, args[cmd.Name()]...)
			refusal := regexp.MustCompile("--" + f.Name + ` (is empty|"" is not)`)
			if status := p.run(line); status != 2 || !refusal.MatchString(out.String()) {
				t.Errorf("%q: status %d, %q", line, status, out.String())
			}
		})
	}
}
