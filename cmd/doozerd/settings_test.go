package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/doozer-store/doozer/internal/testutil/output"
)

// TestWrongValueOfEveryFlag checks that the error for an invalid value names the
// flag, the variable if there is one, and a valid value.
func TestWrongValueOfEveryFlag(t *testing.T) {
	table := map[string][][2]string{ // flag to invalid values, each with part of its error
		"admin":            {{`"/a`, "is not a list with commas"}, {"ops.corp", "--admin needs --tls DIR"}},
		"insecure":         {{"maybe", "is not true or false"}},
		"no-rejoin":        {{"maybe", "is not true or false"}},
		"node":             {{"/dev/null", "is not a key file"}, {"/none/a.node", "'doozerd init' makes key files"}},
		"tls":              {{"/dev/null/x", "not a directory"}, {"/", "needs tls.crt, tls.key and ca.crt"}},
		"advertise":        {{"0.0.0.0:8046", "no host that others could dial"}, {"h1", "is not HOST:PORT"}},
		"audit":            {{"~/audit", "write the whole path"}, {"audit\r", "remove it"}},
		"checkpoint-bytes": {{"128 blocks", "is not a size, such as 134217728"}, {"5", "is below 4096"}},
		"cluster":          {{"a=h1", "is not HOST:PORT"}, {"a=h:1,b=h:2", "has 2 nodes; a cluster has 1, 3 or 5"}},
		"data-dir": {
			{"~/doozer", "write the whole path"}, {"$HOME/doozer", "write the whole path"}, {`"/var/lib/doozer"`, "remove them"},
			{"/var/lib/doozer\r", "save the file that it comes from with Unix line ends"}, {"/dev/null/x", "not a directory"},
		},
		"election-timeout": {{"500", "is not a time with its unit, such as 500ms"}, {"200ms", "is below three heartbeats of 165ms"}},
		"etcd":             {{"2379", "is not HOST:PORT"}, {"192.0.2.1:2379", "this machine does not have the address"}},
		"join":             {{"h1", "is not HOST:PORT"}, {"doozer:?x=1", "has no ca=HOST:PORT"}},
		"swap-after":       {{"5", "is not a time with its unit, such as 5m0s"}, {"1ms", "is below 1s"}},
		"heartbeat":        {{"fast", "is not a time with its unit, such as 165ms"}, {"1ms", "is below 10ms"}},
		"history": {
			{"all", "is not a whole number, such as 100000"}, {"99999999999999999999", "is not a number in range, such as 100000"},
			{"-1", "is not between 1 and"}, {"100\r", "Windows line end"},
		},
		"listen": {
			{"8046", "is not HOST:PORT"}, {"127.0.0.1:http", "no port from 0 to 65535"}, {":8046", "add --advertise HOST:PORT"},
			{"192.0.2.1:8046", "this machine does not have the address 192.0.2.1:8046"},
			{"127.0.0.1:8046\r", "Windows line end"}, {"\ufeff127.0.0.1:8046", "byte-order mark"},
		},
		"log-format":     {{"xml", "is not text or json"}},
		"log-level":      {{"loud", "is not debug, info, warn or error"}},
		"max-value":      {{"1,5MB", "is not a size, such as 1048576"}, {"2000000", "is not between 1 and 1048576"}},
		"name":           {{"a b", "1 to 64 letters, digits"}, {"a\r", "Windows line end"}},
		"peer-advertise": {{":8056", "no host that others could dial"}},
		"peer-listen":    {{"x", "is not HOST:PORT"}, {"192.0.2.1:8056", "this machine does not have the address"}},
		"volatile":       {{"a/b", ""}, {`"/a`, "is not a list with commas, such as /session/*"}},
		"web":            {{"true", "is not HOST:PORT"}, {"192.0.2.1:8000", "this machine does not have the address"}},
	}
	(&program{}).rootCommand().Flags().VisitAll(func(f *pflag.Flag) {
		if table[f.Name] == nil {
			t.Errorf("--%s has no row with a wrong value", f.Name)
		}
	})
	for flag, rows := range table {
		for _, row := range rows {
			value, want := row[0], row[1]
			args := []string{"--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0", "--web", "false", "--data-dir", t.TempDir()}
			variable := envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
			refused(t, append(args, "--"+flag+"="+value), nil, "--"+flag, want)
			for i := 0; i < len(args); i += 2 {
				if args[i] == "--"+flag {
					args = append(args[:i:i], args[i+2:]...)
				}
			}
			refused(t, args, []string{variable + "=" + value}, "--"+flag, want, variable+" sets --"+flag)
		}
	}
}

// refused runs a command line that must fail with one line that contains all of
// words.
func refused(t *testing.T, args, env []string, words ...string) {
	t.Helper()
	var stdout, stderr output.Buffer
	status := run(args, env, &stdout, &stderr, nil)
	got := stderr.String()
	if status != 2 || strings.Count(got, "\n") != 1 || stdout.String() != "" {
		t.Errorf("doozerd %q with %q: status %d, %q; want 2 and one line", args, env, status, got)
	}
	for _, w := range words {
		if !strings.Contains(got, w) {
			t.Errorf("doozerd %q with %q says %q; want %q in it", args, env, got, w)
		}
	}
}

// TestVariablesOfServices checks that the variables which Kubernetes and Docker set
// for a service named doozerd are ignored. Other unknown variables are errors.
func TestVariablesOfServices(t *testing.T) {
	for _, c := range []struct {
		variable string
		ignored  bool
	}{
		{"DOOZERD_SERVICE_HOST=10.96.0.10", true},
		{"DOOZERD_SERVICE_PORT=8046", true},
		{"DOOZERD_SERVICE_PORT_CLIENTS=8046", true},
		{"DOOZERD_PORT=tcp://10.96.0.10:8046", true},
		{"DOOZERD_PORT_8046_TCP=tcp://10.96.0.10:8046", true},
		{"DOOZERD_PORT_8046_TCP_PROTO=tcp", true},
		{"DOOZERD_PORT_8046_TCP_ADDR=10.96.0.10", true},
		{"DOOZERD_PEER_0_SERVICE_HOST=10.96.0.10", true},
		{"DOOZERD_PEER_0_PORT=tcp://10.96.0.10:8056", true},
		{"DOOZERD_ENV_PATH=/bin", true},
		{"DOOZER_URI=127.0.0.1", true},
		{"DOOZERD_PORT=8046", false},
		{"DOOZERD_LISTENS=127.0.0.1:8046", false},
		{"DOOZERD_HISTROY=1", false},
	} {
		want := "--data-dir is missing"
		if !c.ignored {
			want = strings.Split(c.variable, "=")[0] + " names no flag: correct its name or unset it"
		}
		refused(t, nil, []string{c.variable}, want)
	}
}

// TestEmptyFlagsAreTold checks the warning for flags with an empty value. Their
// default applies.
func TestEmptyFlagsAreTold(t *testing.T) {
	var log output.Buffer
	p := &program{}
	root := p.rootCommand()
	if err := root.ParseFlags([]string{"--cluster=", "--history=0", "--name=a", "--heartbeat=0"}); err != nil {
		t.Fatal(err)
	}
	warnEmptyFlags(root.Flags(), slog.New(slog.NewTextHandler(&log, nil)))
	for _, flag := range []string{"--cluster", "--history", "--heartbeat"} {
		if !strings.Contains(log.String(), "flag="+flag) {
			t.Errorf("no warning about %s:\n%s", flag, log.String())
		}
	}
	if strings.Contains(log.String(), "--name") || strings.Contains(log.String(), "--web") {
		t.Errorf("a warning about flags that have a value or were not set:\n%s", log.String())
	}
}

// TestRelativeDataDir checks that errors contain the absolute path.
func TestRelativeDataDir(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.WriteFile("file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	refused(t, []string{"--data-dir", "file"}, nil, filepath.Join(dir, "file"))
}
