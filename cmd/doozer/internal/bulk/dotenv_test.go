package bulk

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

func TestParseEnv(t *testing.T) {
	for text, want := range map[string]string{
		"A=^b.*$ # c":                      "^b.*$",
		`A="5$ each, 6$"`:                  "5$ each, 6$",
		`A="^(b$|c$)"`:                     "^(b$|c$)",
		"B=b$\nA=$.${B}B$":                 "$.b$B$",
		"A=":                               "",
		"A=1\nA=2":                         "2",
		"# it's\n\n  export A = b c \t\n":  "b c",
		"A=b # it's $c":                    "b",
		`A="b # c" # d`:                    "b # c",
		"A=https://h/?a=1&b=2#top # c":     "https://h/?a=1&b=2#top",
		`A={"a": "b"}`:                     `{"a": "b"}`,
		"A='$2a$10$x `y` \\n \"'":          "$2a$10$x `y` \\n \"",
		`A="it's\nb"`:                      "it's\nb",
		"A='b\nC=d'":                       "b\nC=d",
		"H='$h'\nP=1\nA=\"pg://${H}:$P/\"": "pg://$h:1/",
		"\ufeffA='ü\r\nb'\r\n":             "ü\nb",
		"# caf\xe9\rA=b\r":                 "b",

		clitest.EncodeUTF16("A=ü\n", binary.LittleEndian, true): "ü",
	} {
		vars, err := parseEnv([]byte(text))
		if got, ok := vars["A"]; err != nil || !ok || got != want {
			t.Errorf("%q gives %q, %v, want %q", text, vars, err, want)
		}
	}
}

func TestParseEnvRefusals(t *testing.T) {
	for want, lines := range map[string][]string{
		"line 3: A has a $ that": {
			"A=x$s3c", "A=$2a$10$s3c", `A="s3c$$x"`, "A=s3c$$", `A="s3c$$ x"`, `A=s3c$"x"`, "A=s3c$!", "A=s3c$[1]", "A=s3c${A}", "A=s3c${C}\nC=1", "A=s3c${B:-x}", "A=s3c${", "A=$(s3c)", "A=$Bſ",
		},
		"line 3: A has a #":              {"A= # s3c", "A=#s3c", "A=s3c#x", "A=s3c\t# x", "A=http://s3c\t# x"},
		`line 3: A has a \`:              {`A=C:\s3c`, `A="C:\temp\s3c"`, `A="s3c\"x"`, `A="s3c\\n"`, `A='s3c\'`, `A='s3c\'x'`},
		"line 3: A has a `":              {"A=`s3c`", "A=\"`s3c`\""},
		"line 3: A has no closing quote": {`A="s3c`, "A='s3c\nC=1"},
		"line 3: A has text after":       {`A="s3c"x`, `A='s3c' C=1`, `A='it'"'"'s3c'`, `A="s3c"#x`, "A=\"s3c\nC=\"s3c\""},
		"line 3: A is not text":          {"A=s3c\xe9", "A='s3c\x00'"},
		"line 3 is not NAME=VALUE":       {"s3c", "A: s3c", "=s3c", "1s3c=", "s3c/x==", "a s3c=1", "<<<<<<< s3c"},
		"a line is not NAME=VALUE":       {"export =s3c"},
		"makes the variables larger":     {strings.Repeat("B=$B$B\n", 100)},
	} {
		for _, line := range lines {
			vars, err := parseEnv([]byte("B='1\n'\n" + line + "\n"))
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3c") {
				t.Errorf("%.50q gives %.50q, %v, want %s", line, vars, err, want)
			}
		}
	}
}

// Single quotes alone would give these values another meaning, so the remedy must ask for more.
func TestEnvRemedyKeepsValue(t *testing.T) {
	for _, line := range []string{`A="pa\$s"`, `A=pa\ s`, "A=pa$$s", "A=${B:-3000}", "B=1\nA=${B}#s", "A=\"`\\n\""} {
		if _, err := parseEnv([]byte(line)); err == nil || !strings.Contains(err.Error(), "without escapes or references") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// Each $ that apply accepts as text is text for Node.js and a shell too.
func TestRealReadersOfDollar(t *testing.T) {
	need.Program(t, "node")
	t.Chdir(t.TempDir())
	var text string
	for c := range rune(127) {
		line := fmt.Sprintf("V%d=\"a$%cb$\"\n", c, c)
		if _, err := parseEnv([]byte(line)); err == nil && c != '\r' {
			text += line
		}
	}
	vars, err := parseEnv([]byte(text))
	if err != nil || vars["V32"] != "a$ b$" {
		t.Fatalf("%q, %v", vars, err)
	}
	texts{"out.env": text}.save(t, ".")
	checkReaders(t, vars)
}

func TestEnvFileLeavesSubdirectories(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{"OLD": "1", "web1/A": "7"}.write(t, n, "/env")
		texts{"a.env": "A=0", "clash.env": "web1=0"}.save(t, ".")
		clitest.Step{Line: "apply a.env /env --yes", Stdout: `added /env/A\ndeleted /env/OLD\n\d+\n`, Stderr: applied}.On(t, n)
		clitest.Step{Line: "apply clash.env /env --yes", Status: cli.StatusError, Stdout: ".*", Stderr: ".*web1: is a directory.*"}.On(t, n)
		texts{"A": "0", "web1/A": "7"}.check(t, n, "/env")
		clitest.Step{Line: "dump --env /env", Stdout: `A='0'\n`, Stderr: ".*/env/web1/A is no variable, because it is in a subdirectory\n"}.On(t, n)
	})
}

func TestApplyEnvFromStdin(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		texts{"OLD": "1", "web1/A": "7"}.write(t, n, "/env")
		for _, row := range []struct {
			stdin  string
			status int
			says   string
		}{
			{"", cli.StatusUsage, "standard input has no variables"},
			{"A=$b", cli.StatusUsage, "standard input: line 1: A has"},
			{"A=1\n" + strings.Repeat("#", cli.MaxInput), cli.StatusUsage, "the limit of a .env file"},
			{"\ufeffA=1\r\nB='2'\r\n", cli.StatusDone, "changed 3 files"},
		} {
			if inv := n.Do(row.stdin, "apply", "-", "/env", "--yes"); inv.Status != row.status || !strings.Contains(inv.Stderr.String(), row.says) {
				t.Errorf("%.20q: status %d, stderr %q", row.stdin, inv.Status, &inv.Stderr)
			}
		}
		texts{"A": "1", "B": "2", "web1/A": "7"}.check(t, n, "/env")
	})
}

func TestApplyEnvFile(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{"OLD": "1", "SECRET": "s3c"}.write(t, n, "/env")
		texts{"prod.env": "H=db\nURL=pg://${H}\nLIST=[1]\nSECRET=none\n"}.save(t, ".")
		const line = "apply prod.env /env --exclude SECRET --yes"
		clitest.Step{Line: line, Stdout: `added /env/H\nadded /env/LIST\ndeleted /env/OLD\nadded /env/URL\n\d+\n`, Stderr: applied}.On(t, n)
		texts{"H": "db", "URL": "pg://db", "LIST": "[1]", "SECRET": "s3c"}.check(t, n, "/env")
		usesNoRev(t, n, clitest.Step{Line: line, Stderr: ".*nothing to change.*"})

		for text, want := range map[string]string{
			"H=x$s3c":    "prod.env: line 1: H has a [$] that .* single quotes\n.*",
			"LIST=[1,s]": `prod.env: LIST has a conflict marker, or is not JSON although the stored value is; .* set '/env/LIST'\n.*`,
			"# none":     "prod.env has no variables to apply.*",
		} {
			texts{"prod.env": text}.save(t, ".")
			usesNoRev(t, n, clitest.Step{Line: line, Status: cli.StatusUsage, Stderr: "doozer: apply /env: " + want})
		}

		texts{".env": "A=1", ".env.prod": "A=1", "dir.env/A": "1", "app.ini": "A=1"}.save(t, ".")
		for _, name := range []string{".env", ".env.prod", "dir.env"} {
			clitest.Step{Line: "apply " + name + " /in/" + name + " --yes", Stderr: applied}.On(t, n)
			texts{"A": "1"}.check(t, n, "/in/"+name)
		}
		usesNoRev(t, n, clitest.Step{Line: "apply app.ini /env --yes", Status: cli.StatusUsage, Stderr: ".*app.ini is neither a directory nor a .env file.*"})
	})
}

func TestDumpEnv(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		texts{"A": "\ufeff$a\r\n", "B": "it's", "C": "", ".gitkeep": ""}.write(t, n, "/env")
		texts{".gitkeep": ""}.write(t, n, "/kept")
		clitest.Step{Line: "dump --env /kept", Status: cli.StatusNoFile}.On(t, n)
		clitest.Step{Line: "dump --env /env", Stdout: `A='\$a'\nB="it's"\nC=''\n`}.On(t, n)
		clitest.Step{Line: "dump --env /none", Status: cli.StatusNoFile}.On(t, n)
		clitest.Step{Line: "dump --env --follow /env", Status: cli.StatusUsage}.On(t, n)
		for i, row := range []struct{ name, value string }{
			{"Z", `s3c'$`}, {"Z", `s3c\`}, {"Z", "s3c\rx"}, {"Z", "s3c\xff"}, {"Z", "s3c\x00"}, {"z.z", "s3c"}, {".z", "s3c"},
		} {
			dir := fmt.Sprint("/bad", i)
			texts{"A": "1", row.name: row.value}.write(t, n, dir)
			inv := n.Do("", "dump", "--env", dir)
			said := inv.Stderr.String()
			if inv.Status != cli.StatusError || inv.Stdout.String() != "" || !strings.Contains(said, dir+"/"+row.name) || strings.Contains(said, "s3c") {
				t.Errorf("%q: status %d, stdout %q, stderr %q", row, inv.Status, &inv.Stdout, said)
			}
		}
	})
}

// randomEnvText returns a short text of the pieces that matter to readers of .env files.
func randomEnvText(random *rand.Rand) (text string) {
	pieces := []string{
		"a", "n", "0", "é", "😀", " ", "\t", "\u00a0", "\n", "\r", "\x01", "'", `"`, "`", `\`, "$", "${V0}", "$(b)",
		"#", " #", "=", "X=", "export ", "~", "*", ";", "&", "!",
	}
	for range random.IntN(7) {
		text += pieces[random.IntN(len(pieces))]
	}
	return text
}

// dumpRandomEnv stores random variables in /env, and saves their dump as out.env.
func dumpRandomEnv(t *testing.T, n *clitest.Node) texts {
	t.Helper()
	seed := need.Seed()
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	vars := texts{}
	for len(vars) < 500 {
		value := strings.TrimRight(randomEnvText(random), "\r\n")
		if _, err := envLine("V", value); err == nil {
			vars[fmt.Sprint("V", len(vars))] = value
		} else if !strings.ContainsAny(value, "'\\\r") {
			t.Errorf("%q %v", value, err)
		}
	}
	vars.save(t, "in")
	clitest.Step{Line: "apply in /env --yes", Stderr: applied}.On(t, n)
	inv := n.Do("", "dump", "--env", "/env")
	if inv.Status != cli.StatusDone {
		t.Fatal(&inv.Stderr)
	}
	texts{"out.env": inv.Stdout.String()}.save(t, ".")
	return vars
}

func TestEnvRoundTrip(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		vars := dumpRandomEnv(t, n)
		clitest.Step{Line: "apply out.env /copy --yes", Stderr: applied}.On(t, n)
		vars.check(t, n, "/copy")
	})
}

// envChecker and the parser agree on where each assignment ends, and on which variables exist.
func TestEnvCheckerSeesAllVariables(t *testing.T) {
	seed := need.Seed()
	random := rand.New(rand.NewPCG(seed, 0))
	for range 20_000 {
		text := strings.ReplaceAll("V0=1\nA="+randomEnvText(random)+"\nB="+randomEnvText(random), "\r", "")
		c := &envChecker{sizes: map[string]int{}}
		if c.check(text) != nil {
			continue
		}
		if _, ok := c.sizes["export"]; ok { // the parser refuses "export ="
			continue
		}
		vars, err := parseEnv([]byte(text))
		if err != nil || !slices.Equal(slices.Sorted(maps.Keys(vars)), slices.Sorted(maps.Keys(c.sizes))) {
			t.Fatalf("seed %d: %q gives %q, %v", seed, text, vars, err)
		}
	}
}

func TestRealReadersOfDumpEnv(t *testing.T) {
	need.Program(t, "node")
	t.Chdir(t.TempDir())
	checkReaders(t, dumpRandomEnv(t, program.StartNode(t)))
}

// checkReaders checks that Node.js and a shell read vars from out.env.
func checkReaders(t *testing.T, vars map[string]string) {
	t.Helper()
	const show = `-p 'JSON.stringify(process.env)'`
	for _, script := range []string{"node --env-file=out.env " + show, "set -a; . ./out.env; node " + show} {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		var got map[string]string
		if err != nil || json.Unmarshal(out, &got) != nil {
			t.Fatalf("%s: %v: %.200s", script, err, out)
		}
		for name, want := range vars {
			if value, ok := got[name]; !ok || value != want {
				t.Errorf("%s: %s is %q, want %q", script, name, value, want)
			}
		}
	}
}
