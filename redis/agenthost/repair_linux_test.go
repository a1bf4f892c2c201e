package agenthost

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/stream"
)

// These tests are for the script that the recipes run before Redis starts.

func repair(args ...string) (output string, ok bool) {
	out, err := exec.Command("../../packaging/systemd/doozer-redis-repair", args...).CombinedOutput()
	return string(out), err == nil
}

// encode returns commands as Redis appends them. Spaces separate their words.
func encode(commands ...string) (text string) {
	for _, c := range commands {
		text += string(stream.Encode(strings.Split(c, " ")...))
	}
	return text
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// readGlob returns the contents of the files that match a pattern.
func readGlob(t *testing.T, pattern string) (texts []string) {
	t.Helper()
	paths, _ := filepath.Glob(pattern)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(text))
	}
	return texts
}

// appendOnlyDir returns a directory whose last part, the file 2, has the text.
func appendOnlyDir(t *testing.T, text string) string {
	dir := t.TempDir()
	writeText(t, dir+"/a.manifest", "file 0 seq 1 type b\nfile 1 seq 1 type i\nfile 2 seq 2 type i startoffset 7\n")
	writeText(t, dir+"/2", text)
	return dir
}

// wantCut checks that the script has moved the end of good+end to a file of that kind.
func wantCut(t *testing.T, dir, kind, good, end string) {
	t.Helper()
	left := readGlob(t, dir+"/2")[0]
	saved := strings.Join(readGlob(t, dir+"/"+kind+"-*"), "|")
	if left != good || saved != end {
		t.Errorf("%.200q was split into %.200q and %.200q", good+end, left, saved)
	}
}

var zeros = strings.Repeat("\x00", 5000)

func TestRepairOfTornEnds(t *testing.T) {
	t.Parallel()
	testTornEnds(t, 13)
}

func TestRepairAtEachByte(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	testTornEnds(t, 1)
}

// testTornEnds tears a command and a transaction after every step bytes.
func testTornEnds(t *testing.T, step int) {
	good := encode("SET file \x00\xff\r\n*1\r\n$4\r\nEXEC\n", "multi", "FLUSHDB", "exec") + "#TS:1\r\n"
	for _, write := range []string{encode("SET a \x00\n"), encode("MULTI", "DEL a", "EXEC")} {
		for n := 0; n < len(write); n += step {
			for _, end := range []string{write[:n], write[:n] + zeros} {
				if end == encode("MULTI") || end == encode("MULTI", "DEL a") {
					continue // Redis removes these itself
				}
				dir := appendOnlyDir(t, good+end)
				if out, ok := repair(dir); !ok {
					t.Errorf("%q: %s", write[:n], out)
				}
				wantCut(t, dir, "torn", good, end)
			}
		}
	}
}

// TestRepairKeepsGoodWrites checks that only --cut removes other damage.
func TestRepairKeepsGoodWrites(t *testing.T) {
	t.Parallel()
	good := encode("SET a 1")
	later := encode("SET b 0123456789", "SET c 3")
	for name, end := range map[string]string{
		"a damaged byte":           "+" + later[1:],
		"a damaged length":         strings.Replace(later, "$10", "$90", 1),
		"a damaged count":          strings.Replace(later, "*3", "*9", 1),
		"a damaged EXEC":           encode("MULTI", "DEL a", "EXEB") + later,
		"a damaged line end":       strings.TrimSuffix(good, "\n") + "x",
		"zeros before good writes": zeros + later,
	} {
		dir := appendOnlyDir(t, good+end+zeros)
		if out, ok := repair(dir); ok || !strings.Contains(out, fmt.Sprint("damaged after byte ", len(good))) {
			t.Errorf("%s: %t, %s", name, ok, out)
		}
		wantCut(t, dir, "torn", good+end+zeros, "")
		if out, ok := repair("--cut", dir); !ok {
			t.Errorf("%s: %s", name, out)
		}
		wantCut(t, dir, "cut", good, end+zeros)
	}
}

// TestRepairReadsOnlyTheEnd checks that an ordinary start doesn't even notice earlier damage.
func TestRepairReadsOnlyTheEnd(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "damage" + encode("SET a 1"), "damage" + encode("SET a "+zeros), "damage" + encode("DEL a") + "#TS:1\r\n"} {
		dir := appendOnlyDir(t, text)
		if out, ok := repair(dir); !ok || out != "" {
			t.Errorf("%.40q: %s", text, out)
		}
		wantCut(t, dir, "torn", text, "")
	}
	if out, ok := repair(t.TempDir() + "/missing"); !ok {
		t.Errorf("before the first start: %s", out)
	}
}

// TestManualRemovesHoles runs the manual's command for the zeros of a full disk.
func TestManualRemovesHoles(t *testing.T) {
	t.Parallel()
	need.Program(t, "perl")
	page := readGlob(t, "../../docs/redis-operations.md")[0]
	command := regexp.MustCompile(`(?s)# (perl -i.*?)/var/lib/redis/appendonlydir/`).FindStringSubmatch(page)
	if command == nil {
		t.Fatal("the manual has no such command")
	}
	first, second := encode("SET a "+zeros+"*\r\n"+zeros+"$1"), encode("SET b 2")
	path := t.TempDir() + "/1.incr.aof"
	writeText(t, path, zeros+first+zeros+second)
	if out, err := exec.Command("sh", "-c", command[1]+path).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got := readGlob(t, path)[0]; got != first+second {
		t.Errorf("the file has %q", strings.ReplaceAll(got, zeros, "<zeros>"))
	}
}

func TestRepairKeepsFiveEnds(t *testing.T) {
	t.Parallel()
	dir := appendOnlyDir(t, "*")
	for name := range strings.FieldsSeq("cut-1 torn-3 torn-4 torn-5 torn-6 torn-7") { // from a clock that was ahead
		writeText(t, dir+"/"+name, name)
	}
	repair(dir)
	if got := fmt.Sprint(readGlob(t, dir+"/*-*")); got != "[cut-1 * torn-4 torn-5 torn-6 torn-7]" {
		t.Errorf("the files have %s", got)
	}
}

// TestRepairInKubernetes runs what the manifest runs before Redis.
func TestRepairInKubernetes(t *testing.T) {
	t.Parallel()
	const recipe = "../../packaging/kubernetes/redis/"
	if !strings.Contains(readGlob(t, recipe+"kustomization.yaml")[0], "[redis.conf, repair-aof]") {
		t.Error("the ConfigMap lacks the script")
	}
	line := regexp.MustCompile(`- (.*); exec redis-server `).FindStringSubmatch(readGlob(t, recipe+"redis.yaml")[0])
	if line == nil {
		t.Fatal("the manifest runs nothing before Redis")
	}
	dir := appendOnlyDir(t, encode("DEL a")+zeros)
	script := strings.NewReplacer("/etc/redis/", recipe, "/data/appendonlydir", dir).Replace(line[1])
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	wantCut(t, dir, "torn", encode("DEL a"), zeros)
}

// TestRepairOfRealRedis tears a transaction, and checks that later writes survive a second restart.
func TestRepairOfRealRedis(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, "appendonly yes", "appendfsync always", "aof-timestamp-enabled yes")
	dir := s.Dir + "/appendonlydir"
	parts, _ := filepath.Glob(dir + "/*.incr.aof")
	torn := encode("MULTI", "SET torn 1") + "*3\r\n$3\r\nSET\r\n$4\r\ntorn\r\n$20\r\nhalf"
	for i, end := range []string{torn + zeros, torn, zeros} {
		s.Do("EVAL", "redis.call('INCR', 'file') return redis.call('SET', 'b', ARGV[1])", 0, zeros)
		if out, ok := repair("--cut", dir); ok || !strings.Contains(out, "stop Redis first") {
			t.Fatalf("while Redis runs: %s", out)
		}
		s.Kill()
		writeText(t, parts[0], readGlob(t, parts[0])[0]+end)
		if out, ok := repair(dir); !ok {
			t.Fatal(out)
		}
		s.Run()
		s.Do("INCR", "later")
		s.Kill()
		s.Run()
		if got, want := s.Do("MGET", "file", "later", "torn"), fmt.Sprint([]any{i + 1, i + 1, nil}); got != want {
			t.Errorf("after %.60q: %s, want %s", end, got, want)
		}
	}
}
