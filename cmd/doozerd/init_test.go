package main

import (
	"io"
	"os"
	"strings"
	"testing"
)

func TestMembers(t *testing.T) {
	for arg, want := range map[string]string{
		"a=h1":          "h1:8046",
		"a=h1:9046":     "h1:9046",
		"a=::1":         "[::1]:8046",
		"a=[::1]":       "[::1]:8046",
		"a=[::1]:9046":  "[::1]:9046",
		"a=10.0.0.1":    "10.0.0.1:8046",
		"a":             "",
		"a=":            "",
		"a=h1:x":        "",
		"a=h1:0":        "",
		"a=h1:65530":    "",
		"a=h1,b=h2":     "", // a cluster can't have two members
		"a=h1,b=h2,c=h": "h1:8046",
		"a=http://h1":   "",
		"a b=h1":        "",
		"a=h1:8046:900": "",
		// Nodes on the same host have different ports.
		"a=[::1],b=::1,c=[::1]": "[::1]:8046",
	} {
		members, err := parseMembers([]string{arg})
		switch {
		case want == "" && err == nil:
			t.Errorf("%s: %+v", arg, members)
		case want != "" && (err != nil || members[0].Client != want):
			t.Errorf("%s: %+v, %v; want %s", arg, members, err, want)
		}
	}
}

func TestInitIfMissing(t *testing.T) {
	dir := t.TempDir()
	var first string
	for _, step := range []struct{ args, wantErr string }{
		{"--if-missing a=h1", ""},
		{"--if-missing a=h1", ""},
		{"a=h1", "nothing was written"},
		{"--if-missing a=h1 b=h2 c=h3", "nothing was written"},
		{"--if-missing a=h1 --key " + dir + "/other", "nothing was written"},
		{"--if-missing --renew", "can't be combined"},
	} {
		cmd := (&program{stdout: io.Discard, stderr: io.Discard}).initCommand()
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		cmd.SetArgs(append([]string{"--dir", dir, "--key", dir + "/key"}, strings.Fields(step.args)...))
		err := cmd.Execute()
		if (err == nil) != (step.wantErr == "") || err != nil && !strings.Contains(err.Error(), step.wantErr) {
			t.Errorf("init %s: %v, want %q", step.args, err, step.wantErr)
		}
		node, err := os.ReadFile(dir + "/a.node")
		if first == "" {
			first = string(node)
		}
		if err != nil || string(node) != first {
			t.Fatalf("after init %s, a.node is missing or has changed: %v", step.args, err)
		}
	}
}

func TestInitIfMissingWarnsOfOtherHosts(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct{ nodes, want string }{
		{"a=h1,b=h1,c=h3", ""},
		{"a=h1,b=h1,c=h3:8046", ""},
		{"a=h1,b=h1,c=h4", "c.node keeps the address h3:8046, not h4:8046"},
		{"a=h1:9000,b=h1,c=h3", "a.node keeps the address h1:8046, not h1:9000"},
	} {
		var stderr strings.Builder
		cmd := (&program{stdout: io.Discard, stderr: &stderr}).initCommand()
		cmd.SetArgs([]string{"--if-missing", step.nodes, "--dir", dir, "--key", dir + "/key"})
		if err := cmd.Execute(); err != nil {
			t.Fatal(err)
		}
		_, warnings, _ := strings.Cut(stderr.String(), "\n")
		if (warnings == "") != (step.want == "") || !strings.Contains(warnings, step.want) {
			t.Errorf("init %s warns %q, want %q", step.nodes, warnings, step.want)
		}
	}
}

func TestInitClientSaysAdministrator(t *testing.T) {
	dir := t.TempDir()
	var stderr strings.Builder
	for _, arg := range []string{"a=h1", "--client=web"} {
		cmd := (&program{stdout: io.Discard, stderr: &stderr}).initCommand()
		cmd.SetArgs([]string{arg, "--dir", dir, "--key", dir + "/key"})
		if err := cmd.Execute(); err != nil {
			t.Fatal(err)
		}
	}
	if want := "web is an administrator"; !strings.Contains(stderr.String(), want) {
		t.Errorf("init --client web says %q, want %q in it", &stderr, want)
	}
}
