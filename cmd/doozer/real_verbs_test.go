package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// TestRealVerbs runs every verb with text and JSON output and with each of its exit
// statuses. It fails if a verb is missing.
func TestRealVerbs(t *testing.T) {
	t.Parallel()
	c := startReal(t, 1)
	const rev, revJSON = `\d+\n`, `\{"rev":\d+\}\n`
	watches := []step{ // interrupted after this output
		{line: "elect --observe y", stdout: `0\n`}, {line: "elect --observe y -o json", stdout: `\{"name":"y","term":0,.*\}\n`},
		{line: "watch /a --from 1", stdout: `/a \d+ set 1\nx\n/a \d+ set 1\ny\n/a \d+ del 0\n\n`},
		{line: "watch /a --from 1 -o json", stdout: `\{"path":"/a",.*"value":"x"\}\n\{"path":"/a",.*"value":"y"\}\n\{"path":"/a",.*\}\n`},
		{line: "registry ls --watch web", stdout: `\n`}, {line: "registry ls --watch web -o json", stdout: `\{"service":"web","instances":\[\]\}\n`},
		{line: "status --watch -o json", stdout: `\{"ok":true,.*\}\n\{"ok":true,.*\}\n`},
		{line: "watch /e --snapshot", stdout: `/e \d+ set 1\nz\n`},
		{line: "watch /e --snapshot -o json", stdout: `\{"path":"/e",.*"value":"z"\}\n`},
	}
	steps := []step{
		{line: "set /a x", stdout: rev}, {line: "set /a y -o json", stdout: revJSON},
		{line: "set /a x --if-missing", status: 1}, {line: "set /none x --if-rev 1", status: 1},
		{line: "set /a/b x", status: 2, stderr: `doozer: set /a/b: not a directory.*\n`},
		{line: "add /b x", stdout: rev}, {line: "add /c x -o json", stdout: revJSON}, {line: "add /b x", status: 1},
		{line: "touch /b", stdout: rev}, {line: "touch /b -o json", stdout: revJSON},
		{line: "get /a", stdout: "y"}, {line: "get /a -o json", stdout: `\{"path":"/a",.*"value":"y"\}\n`},
		{line: "get /none", status: 3}, {line: "get /", status: 2},
		{line: "stat /a", stdout: `path: +/a\nkind: +file\n.*`}, {line: "stat / -o json", stdout: `\{"path":"/","dir":true,.*"hash":"[0-9a-f]{16}"\}\n`},
		{line: "stat /none", status: 3},
		{line: "ls", stdout: "a\nb\nc\nctl/\n"}, {line: "ls -o json /", stdout: `(\{"path":.*\}\n){4}`}, {line: "ls /none", status: 3}, {line: "ls /a", status: 2},
		{line: "find /?", stdout: "/a\n/b\n/c\n"}, {line: "find -l /? -o json", stdout: `(\{"path":"/.","dir":false,"rev":\d+,"len":1,.*\}\n){3}`},
		{line: "find /none", stdout: ""},
		{line: "log /c", stdout: `\d+  \S+  127\.0\.0\.1:\d+  set  /c  1\n`}, {line: "log /c -o json", stdout: `\{"rev":.*"path":"/c","len":1,.*\}\n`},
		{line: "rev", stdout: rev}, {line: "rev -o json", stdout: revJSON},
		{line: "check"}, {line: "nop -o json"},
		{line: "key", status: 2, stderr: `doozer: key: .* is not a key file: name one .*\n`},
		{line: "whoami", stdout: `node: +1\nname: +a\n.*`}, {line: "self -o json", stdout: `\{"node":1,"name":"a",.*\}\n`},
		{line: "txn", stdin: "if /a rev 1000\nset /d x\ndel /c\n", stdout: rev, stderr: `doozer: txn: rev 1000 did not exist yet, .* /a exists\n`},
		{line: "txn --json -o json", stdin: `{"do":[{"del":"/d"}]}`, stdout: revJSON},
		{line: "txn", stdin: "if /a missing\nset /d x\n", status: 1}, {line: "txn", stdin: "del /d\n", status: 3}, {line: "txn", stdin: "x", status: 64},
		{line: "wait /a --from 1", stdout: `/a \d+ set 1\nx\n`}, {line: "wait /a --from 1 -o json", stdout: `\{"path":"/a",.*\}\n`},
		{line: "wait /none --timeout 100ms", status: 2},
		{line: "watch /a --from 1 --exec-stop -- false", status: 2},
		{line: "cp /a /copy", stdout: rev}, {line: "cp /a /copy -o json", stdout: revJSON}, {line: "cp /none /copy", status: 3},
		{line: "mv /copy /moved", stdout: rev}, {line: "mv /moved /copy -o json", stdout: revJSON}, {line: "mv /copy /a", status: 1}, {line: "mv /none /copy", status: 3},
		{line: "diff /a /copy"}, {line: "diff /a /b", status: 1, stdout: "changed /b\n", stderr: " *"}, {line: "diff /a /none", status: 3}, {line: "diff /a", status: 64},
		{line: "diff /a /b -o json", status: 1, stdout: `\{"kind":"changed","a":\{"path":"/a",.*,"b":\{.*\n`, stderr: " *"}, {line: "edit /", status: 2},
		{line: "dump --plain /a", stdout: `\{"path":"/a","value":"y"\}\n`}, {line: "dump /none", status: 3},
		{line: "load -", stdin: `{"path":"/a","value":"y"}`, stdout: rev}, {line: "load - --dry-run -o json", stdin: `{"path":"/x","value":""}`, stdout: `\{"rev":0,"written":1,.*\}\n`},
		{line: "load -", stdin: `{"path":"/a","value":"z"}`, status: 1}, {line: "load -", stdin: "x", status: 64}, {line: "load /none", status: 2},
		{line: "revert /a --to 1ms --dry-run", stderr: `.* was rev \d+\n`}, {line: "revert /none --to 1ms", status: 3, stderr: `.* no file matches.*\n`}, {line: "revert /a", status: 64},
		{line: "ls -R", stdout: "a\n.*"}, {line: "cat /a", stdout: "y"}, {line: "put /copy x", stdout: rev}, {line: "rm /copy", stdout: rev}, {line: "put /copy x", stdout: rev},
		{line: "del -r /copy", stdout: rev}, {line: "render /none /none", status: 2}, {line: "render x", status: 64},
		{line: "render /none .", status: 2, stderr: `.*: \. is not a regular file\n`}, {line: "render /none -", status: 2, stderr: ".*: - is not a regular file\n"},
		{line: "set /e z", stdout: rev}, {line: "del /b", stdout: rev}, {line: "del /a -o json", stdout: revJSON}, {line: "del /none", status: 3},
		{line: "status", stdout: `cluster [0-9a-f]{32}, epoch 1, 1 of 1 reachable, leader a \(1\)\n.*`}, {line: "status -o json", stdout: `\{"ok":true,.*\}\n`},
		{line: "version", stdout: "doozer .*"}, {line: "version --server -o json", stdout: `\{.*"nodes":\[\{"id":1,"name":"a",.*"reachable":true,.*\}\]\}\n`},
		{line: "lock x -- true", stdout: ""}, {line: "lock x -- cat", stdin: "y", stdout: "y"}, {line: "lock --keep k", stdout: rev},
		{line: "lock --keep j -o json", stdout: `\{"name":"j","token":\d+,"path":"/lock/j/e/.*"\}\n`},
		{line: "lock -w 0 k -- true", status: 75}, {line: "lock x", status: 64}, {line: "lock k --break 1", status: 3},
		{line: "locks", stdout: `LOCK .*\nj +held .*\nk +held .*\n`}, {line: "locks k -o json", stdout: `\{"lock":"k","mode":"mutex","limit":1,"state":"held",.*\}\n`},
		{line: "elect y --value v -- true"}, {line: "elect y", status: 64},
		{line: "run --list", stdout: ""}, {line: "run z -- true", status: 64}, {line: "run --recount -n 2 z", status: 3}, {line: "run -n 2 k -- true", status: 64},
		{line: "completion bash", stdout: ".*__complete.*"}, {line: "help get", stdout: "Get prints.*"},
		{line: "help -o json none", status: 64},
		{line: "access ls", stdout: ""}, {line: "access", status: 64}, // TestRealAccess has more
		{line: "cluster", stdout: `ID +NAME +ROLE .*\n *1 +a +voter\* .*ok\n`}, {line: "cluster -o json", stdout: `\{"leader":1,"voters":1,"change":"","nodes":\[\{"id":1,.*`},
		{line: "cluster size 4", status: 2, stderr: `doozer: size: .*size 4: a cluster has 1, 3 or 5 nodes that vote.*\n`}, {line: "cluster size x", status: 64}, {line: "cluster x", status: 64},
		{line: "cluster size 3", stdout: rev}, {line: "cluster size 3", stderr: `doozer: .*nothing was written\n`},
		{line: "cluster remove a", status: 2, stderr: `.*a is the last node that answers: all data would be lost.*`},
		{line: "cluster remove none", status: 2, stderr: `.*there is no node "none".*\n`},
		{line: "cluster swap a a", status: 2}, {line: "cluster keep a", stderr: `.*nothing was written\n`},
		{line: "cluster level 2", stderr: `.*nothing was written\n`}, {line: "cluster level 999", status: 2, stderr: `.*node a speaks up to level.*\n`}, {line: "cluster level x", status: 64}, // TestRealCluster has more
		{line: "access add x --token", status: 2, stderr: `.*this cluster has no keys.*`},
		{line: "ring r", status: 3}, {line: "ring r new", stdout: rev}, {line: "ring r add n1 x:1 -o json", stdout: revJSON}, {line: "ring r new", status: 1},
		{line: "ring r who key", stdout: "key  owner  n1  x:1\n"}, {line: "ring r -o json", stdout: `\{"name":"r","rev":\d+,"algo":"hrw",.*\}\n`},
		{line: "registry join web h:80 --meta a=b -- true"}, {line: "registry join web h:80 -- sh -c 'exit 7'", status: 7, stderr: " *"},
		{line: "registry join web :80 -- true", status: 64}, {line: "registry join a/b h:80 -- true", status: 64}, {line: "registry join web h:80", status: 64},
		{line: "registry join web h:80 -- no-such-command", status: 127}, {line: "registry ls", stdout: ""}, {line: "registry ls a/b", status: 64},
		{line: "registry ls web -o json", stdout: ""}, {line: "registry", status: 64}, {line: "registry x", status: 64},
		{line: "once --at 25:00 x -- true", status: 64}, {line: "once --at 02:30 --zone Nowhere x -- true", status: 64}, {line: "once --cron x x -- true", status: 64},
		{line: "once --at 02:30 --every 1h x -- true", status: 64}, {line: "once --list --now x", status: 64}, {line: "once --now x", status: 2}, {line: "once --list x", status: 3}, {line: "once --list"},
		{line: "once --metrics", stdout: `# HELP doozer_once_last_run_timestamp_seconds .*`},
		{line: "once x -- true", status: 64}, {line: "once --every 1h x", status: 64}, {line: "once --every 1h x -- no-such-command", status: 127},
		{line: "queue put q", stdin: "a\n", stdout: `1000-\d+-\w+\n`}, {line: "queue put q b --priority 1 -o json", stdout: `\{"id":"0001-.*"\}\n`},
		{line: "queue put q b --priority -1", status: 64}, {line: "queue put a/b c", status: 64}, {line: "queue peek q", stdout: "b"},
		{line: "queue peek q -o json", stdout: `\{"id":"0001-.*","state":"ready","path":"/queue/q/ready/0001-.*","tries":0,.*"value":"b"\}\n`},
		{line: "queue peek q --state buried", status: 3}, {line: "queue peek q --state x", status: 64}, {line: "queue kick q", stdout: "0\n"}, {line: "queue kick q -o json", stdout: `\{"kicked":0\}\n`},
		{line: "queue stats q", stdout: `ready: +2\n.*`}, {line: "queue stats q -o json", stdout: `\{"ready":2,"reserved":0,"delayed":0,"buried":0,"waiting":0\}\n`},
		{line: "queue ls q --state ready", stdout: `ID +STATE +TRIES +SINCE +REASON\n(.* ready +0 .* -\n){2}`}, {line: "queue ls q --state x", status: 64}, {line: "queue kick q x", status: 3}, {line: "queue kick q x -n 1", status: 64},
		{line: "queue delete q", status: 64}, {line: "queue delete q x", status: 3}, {line: "queue work q --grace -1s -- true", status: 64},
		{line: "queue work q", status: 64}, {line: "queue work q -- no-such-command", status: 127},
		{line: "barrier b", status: 64}, {line: "barrier -n 1 b", stdout: ""}, {line: "barrier -n 2 b --timeout 100ms", status: 2}, {line: "barrier -n 129 b", status: 64},
		{line: "sequence s", stdout: "1\n"}, {line: "sequence s -n 2 -o json", stdout: `\{"number":2\}\n\{"number":3\}\n`}, {line: "sequence a/b", status: 64},
		{line: "flag set f on", stdout: rev}, {line: "flag get f", stdout: "on\n"}, {line: "flag get f -o json", stdout: `\{"name":"f","rev":\d+,.*"value":"on"\}\n`},
		{line: "flag ls", stdout: `NAME +VALUE .*\nf +on .*\n`}, {line: "flag rm f", stdout: rev}, {line: "flag rm f", status: 3}, {line: "flag get f", status: 3},
		{line: "flag set a/b on", status: 64}, {line: "flag set f", status: 64}, {line: "flag", status: 64}, {line: "flag set f on --wait a/b", status: 64},
		{line: "flag set f on --wait none", status: 3, stderr: `.*no running program of group none uses this flag.*\n`},
	}
	used := map[string]bool{"firedrill": true, "redis": true, "backup": true, "archive": true} // tested in TestRealFiredrill, test/failover, TestRealBackup and TestRealArchive
	for _, s := range steps {
		s.check(t, c.URI())
		used[strings.Fields(s.line)[0]] = true
	}
	for _, s := range watches {
		w := startAt(t, c.URI(), clitest.Words(t, s.line)...)
		w.Matches(t, s.stdout)
		w.End(t)
	}
	for _, cmd := range root(cli.New(nil, nil, nil, nil)).Commands() {
		if !used[cmd.Name()] && !hidden(cmd) {
			t.Errorf("%s is not tested", cmd.Name())
		}
	}
}

func hidden(cmd *cobra.Command) bool { return cmd.Hidden || !cmd.IsAvailableCommand() }
