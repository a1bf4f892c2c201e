package release

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
)

const commandsFile = "commands.txt"

// commands run in this order on a release's data. The output of a command after "~"
// varies between runs. Of its JSON objects, only the names and types of fields are
// compared. Other lines are compared without numbers.
var commands = strings.Split(strings.TrimSpace(`
$ doozer get /motd
$ doozer get /motd -o json
$ doozer get /bin -o json
$ doozer get /app/07/addr --rev 400
$ doozer get /nothing
$ doozer stat /motd
$ doozer stat /motd -o json
$ doozer stat /app -o json
$ doozer ls /app
$ doozer ls -l /app/07
$ doozer ls /app/07 -o json
$ doozer find '/**/größe'
$ doozer find -l '/app/0?/owner'
$ doozer find '/app/0?/owner' --values -o json
$ doozer log '/app/**' --from 400 --to 405
$ doozer log '/app/**' --from 400 --to 405 -o json
$ doozer ring cache who user:42 user:43
$ doozer ring cache who user:42 -o json
$ doozer ring cache -o json
$ doozer redis conf --group cache -o json
$ doozer watch /motd --snapshot --timeout 3s
$ doozer watch /motd --snapshot --timeout 3s -o json
$ doozer watch /motd --snapshot --exec --timeout 3s -- sh -c 'echo $DOOZER_PATH $DOOZER_REV $DOOZER_KIND; cat'
~ doozer rev
~ doozer rev -o json
~ doozer self -o json
~ doozer status -o json
~ doozer lock fresh -- doozer locks fresh -o json
~ doozer run -n 1 fresh/run -- sh -c 'until l=$(doozer run --list fresh/run -o json | grep running); do :; done; echo "$l"; kill $(echo "$l" | sed "s/.*supervisor_pid.:\([0-9]*\).*/\1/"); exec sleep 60'
~ doozer set /new/a hello
~ doozer set /new/b hello -o json
~ printf 'two\nlines' | doozer set /new/a -m why
$ doozer get /new/a
$ doozer set /new/a x --if-missing
$ doozer set /new/a x --if-rev 1
~ doozer add /new/c x
$ doozer add /new/c x
~ doozer touch /new/c
~ printf 'if /new/b exists\nset /new/d x y\ndel /new/c\n' | doozer txn
$ printf 'if /new/b missing\nset /new/d z\n' | doozer txn
$ printf 'del /new/nothing\n' | doozer txn
$ printf 'dele /new/d\n' | doozer txn
~ echo '{"if":[{"path":"/new/e","missing":true}],"do":[{"set":"/new/e","value":"x"},{"set":"/new/f","value_base64":"AAE="},{"del":"/new/d"}]}' | doozer txn --json
~ doozer del /new/b
$ doozer del /new/b
$ doozer nop
$ doozer wait /new/e --timeout 100ms
$ doozer wait /motd --from 1 --timeout 100ms
$ doozer set /new/a/below x
$ doozer get
$ doozer get /a --no-such-flag
$ doozer get not-a-path
$ doozer -a 127.0.0.1:1 --timeout 200ms get /motd
$ doozer lock -w 0 reboot/rack7 -- true
~ doozer lock fresh -- sh -c 'echo $DOOZER_LOCK_NAME $DOOZER_LOCK_PATH; exit 7'
$ doozer lock fresh -- /no/such/command
$ doozer lock fresh -- /etc/passwd
~ doozer elect fresher --value v -- sh -c 'doozer elect --observe fresher -o json --timeout 3s'
$ doozer -a 127.0.0.1:1 --timeout 200ms lock -w 1s fresh -- true
$ doozer lock --ttl 3s db/migrate -- echo the dead are no holders
$ doozerd --data-dir /dev/null
$ doozerd --data-dir /dev/null --no-such-flag
`), "\n")

// result is a command's standard output and exit status.
type result struct {
	output string
	status int
}

// play runs a shell command with the doozer and doozerd of p.
func play(t *testing.T, uri string, p programs, line string) result {
	t.Helper()
	cmd := exec.CommandContext(testContext(t), "sh", "-c", line)
	cmd.Env = append(os.Environ(), "DOOZER_URI="+uri, "PATH="+filepath.Dir(p.doozer)+":"+os.Getenv("PATH"), "TZ=UTC")
	out, err := cmd.Output()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatalf("%s: %v", line, err)
	}
	return result{string(out), cmd.ProcessState.ExitCode()}
}

func recordCommands(t *testing.T, dir string, c *testbed.Cluster, old programs) {
	t.Helper()
	var out strings.Builder
	for _, line := range commands {
		got := play(t, c.URI(), old, patient.Replace(line[2:]))
		fmt.Fprintf(&out, "%s\n", line)
		for l := range strings.Lines(got.output) {
			fmt.Fprintf(&out, "| %q\n", strings.TrimSuffix(l, "\n"))
		}
		fmt.Fprintf(&out, "= %d\n", got.status)
	}
	if err := os.WriteFile(filepath.Join(dir, commandsFile), []byte(out.String()), 0o666); err != nil {
		t.Fatal(err)
	}
}

// upgradeSteps applies the steps of docs/upgrading.md to the recorded commands.
var upgradeSteps = strings.NewReplacer("if /new/b rev 999999", "if /new/b exists")

// patient gives more time to the recorded commands that must connect before their timeout, which
// takes longer on a busy machine. Those with 3s run until the timeout, so they gain only a little.
var patient = strings.NewReplacer("--from 1 --timeout 100ms", "--from 1 --timeout 1m", "--timeout 3s", "--timeout 5s")

// changedByRaise lists the commands that show the raise of a build's data to level 4: files gain
// versions and new hashes, and a name's history begins no earlier than the root's.
var changedByRaise = map[string][]string{
	"88b5b89":  {"doozer stat /motd", "doozer stat /app -o json"},
	"1334048":  {"doozer stat /motd", "doozer stat /app -o json"},
	"36895c71": {"doozer stat /motd", "doozer stat /app -o json"},
	"dc893739": {"doozer stat /motd", "doozer stat /app -o json"},
	"474a2813": {"doozer wait /motd --from 1 --timeout 100ms"},
}

// replay runs a release's commands and compares what scripts depend on: the exit
// status and the standard output, where JSON objects may have additional fields.
func replay(t *testing.T, release string, c *testbed.Cluster, now programs) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(release, commandsFile))
	if err != nil {
		t.Fatal(err)
	}
	var line string
	var want []string
	for l := range strings.Lines(string(text)) {
		kind := l[0]
		rest := strings.TrimSuffix(l[2:], "\n")
		switch kind {
		case '$', '~':
			line = string(kind) + " " + rest
			want = nil
		case '|':
			var said string
			if _, err := fmt.Sscanf(rest, "%q", &said); err != nil {
				t.Fatalf("%s: %q: %v", commandsFile, l, err)
			}
			want = append(want, said)
		case '=':
			if slices.Contains(changedByRaise[filepath.Base(release)], line[2:]) {
				continue
			}
			got := play(t, c.URI(), now, patient.Replace(upgradeSteps.Replace(line[2:])))
			if fmt.Sprint(got.status) != rest {
				t.Errorf("%s: exit status %[3]d, was %[2]s", line, rest, got.status)
			}
			if diff := outputDiff(want, got.output, line[0] == '~'); diff != "" {
				t.Errorf("%s: %s", line, diff)
			}
		}
	}
}

func outputDiff(want []string, out string, masked bool) string {
	var got []string
	if out != "" {
		got = strings.Split(strings.TrimSuffix(out, "\n"), "\n")
	}
	if len(want) != len(got) {
		return fmt.Sprintf("the output has %[2]d lines, was %[1]d:\n%[3]s", len(want), len(got), out)
	}
	for i := range want {
		var was, is any
		same := false
		if json.Unmarshal([]byte(want[i]), &was) == nil && json.Unmarshal([]byte(got[i]), &is) == nil {
			same = includes(was, is, masked)
		} else if masked {
			same = variablePart.ReplaceAllString(want[i], "N") == variablePart.ReplaceAllString(got[i], "N")
		} else {
			same = want[i] == got[i]
		}
		if !same {
			return fmt.Sprintf("the output was\n%s\nand is now\n%s", want[i], got[i])
		}
	}
	return ""
}

// variablePart matches what differs between two stores.
var variablePart = regexp.MustCompile(`\b[0-9a-f]*[0-9][0-9a-fTZ.:-]*`)

// includes reports whether current has everything in old.
func includes(old, current any, masked bool) bool {
	switch old := old.(type) {
	case map[string]any:
		now, ok := current.(map[string]any)
		for key, value := range old {
			ok = ok && includes(value, now[key], masked)
		}
		return ok
	case []any:
		now, ok := current.([]any)
		ok = ok && len(old) == len(now)
		for i := range old {
			ok = ok && includes(old[i], now[i], masked)
		}
		return ok
	}
	if masked {
		return reflect.TypeOf(old) == reflect.TypeOf(current)
	}
	return old == current
}
