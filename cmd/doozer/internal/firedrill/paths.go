package firedrill

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Limits of a fire drill, and what happens when they are reached.
const (
	// versionTimeout limits the call that checks whether a program is doozerd.
	versionTimeout = 30 * time.Second

	// maxDrillsASecond limits the number of reports that can be started within a
	// second in the same directory. Further drills are rejected.
	maxDrillsASecond = 100
)

// serverName is the name of the program that the drills test.
const serverName = "doozerd"

// drillPaths holds the programs and directories of a fire drill. Concurrent drills
// use different directories.
type drillPaths struct {
	binary     string
	old        string // doozerd of another version; "" if there is none
	out        string // directory for the report; it exists and is writable
	createdOut bool   // out was created by this drill
	scratch    string // directory for the nodes, empty at the start
}

func (c *command) preparePaths(ctx context.Context, flags *drillFlags) (*drillPaths, error) {
	p := &drillPaths{}
	var err error
	if p.binary, err = c.findServer(flags.binary); err != nil {
		return nil, err
	}
	if err = checkServer(ctx, p.binary, "--binary"); err != nil {
		return nil, err
	}
	if flags.old != "" {
		if p.old, err = executable(flags.old); err != nil {
			return nil, fmt.Errorf("--old: %w", err)
		}
		if err = checkServer(ctx, p.old, "--old"); err != nil {
			return nil, err
		}
	}
	if err = p.makeOut(flags.out, time.Now()); err != nil {
		return nil, fmt.Errorf("can't write the report: %w; use a different --out", err)
	}
	if p.scratch, err = os.MkdirTemp("", "doozer-firedrill-"); err != nil {
		p.removeOut()
		return nil, fmt.Errorf("%w; use a different TMPDIR", err)
	}
	return p, nil
}

// findServer returns the path of the doozerd to run: the given one, or the first
// one in the directory of this program or in PATH.
func (c *command) findServer(given string) (string, error) {
	if given != "" {
		path, err := executable(given)
		if err != nil {
			return "", fmt.Errorf("--binary: %w", err)
		}
		return path, nil
	}
	if path, ok := c.FindServer(); ok {
		return path, nil
	}
	return "", errors.New(serverName + " is neither in the directory of doozer nor in PATH: install it, or use --binary PATH")
}

// checkServer checks that the program at path is doozerd. Any other program would
// look like a node that does not start. flag is the flag that set path.
func checkServer(ctx context.Context, path, flag string) error {
	limited, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	out, err := exec.CommandContext(limited, path, "version").Output()
	if ctx.Err() != nil {
		return ctx.Err() // the process was killed because of ctx
	}
	if err == nil && !strings.HasPrefix(string(out), serverName+" ") {
		err = fmt.Errorf("its version is %q", strings.TrimSpace(string(out[:min(len(out), 100)])))
	}
	if err != nil {
		return fmt.Errorf("%s is not %s: %w; use a different %s", path, serverName, err, flag)
	}
	return nil
}

// executable returns the absolute path of a program. It fails if the program can't
// be executed.
func executable(path string) (string, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	// LookPath does not search for a path that contains a slash.
	if _, err := exec.LookPath(abs); err != nil {
		// Remove the outer errors, because they name the absolute path.
		if search, ok := errors.AsType[*exec.Error](err); ok {
			err = search.Err
		}
		if stat, ok := errors.AsType[*fs.PathError](err); ok {
			err = stat.Err
		}
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return abs, nil
}

// makeOut creates the directory for the report, and checks that it is writable. If
// given is empty, it chooses a new name.
func (p *drillPaths) makeOut(given string, now time.Time) error {
	p.out = given
	if given == "" {
		name := "firedrill-" + now.Format("20060102-150405")
		for i := 2; ; i++ {
			p.out = name
			err := os.Mkdir(p.out, 0o777)
			if err == nil {
				p.createdOut = true
				return nil
			}
			if !errors.Is(err, fs.ErrExist) || i > maxDrillsASecond {
				return err
			}
			name = "firedrill-" + now.Format("20060102-150405") + "-" + strconv.Itoa(i)
		}
	}
	if _, err := os.Stat(given); errors.Is(err, fs.ErrNotExist) {
		p.createdOut = true
	}
	if err := os.MkdirAll(given, 0o777); err != nil {
		return err
	}
	probe, err := os.CreateTemp(given, ".firedrill-")
	if err != nil {
		return err
	}
	probe.Close()
	return os.Remove(probe.Name())
}

// removeOut removes the directory if makeOut created it.
func (p *drillPaths) removeOut() {
	if p.createdOut {
		os.Remove(p.out)
	}
}
