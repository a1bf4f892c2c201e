package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing/fstest"
)

// build builds the programs of the table below dir. It returns their directories by
// revision.
func (c *comparison) build(dir string) (map[string]string, error) {
	fmt.Fprintln(os.Stderr, "building this tree")
	own := cmp.Or(c.bin, dir)
	bins := map[string]string{"": own}
	if err := buildDoozer("../..", own); err != nil {
		return nil, err
	}
	if c.withEtcd {
		if _, err := new(etcd).program(own); err != nil {
			return nil, err
		}
		if err := build(".", "./cmd/etcdctl", filepath.Join(own, "etcdctl")); err != nil {
			return nil, err
		}
	}
	for _, rev := range c.revs {
		fmt.Fprintln(os.Stderr, "building", rev)
		bins[rev] = filepath.Join(own, "rev-"+url.PathEscape(rev))
		if err := buildRevision(rev, bins[rev]); err != nil {
			return nil, fmt.Errorf("revision %s: %w", rev, err)
		}
	}
	return bins, nil
}

// buildDoozer builds doozer and doozerd of the tree src in dir.
func buildDoozer(src, dir string) error {
	for _, name := range []string{"doozer", "doozerd"} {
		if err := build(src, "./cmd/"+name, filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// buildRevision builds doozer and doozerd of a revision in dir. It also builds this program inside
// that revision's tree: the result measures in today's way, with that revision's client. So this
// program may use only the API that those revisions have. It takes along the helpers that a
// revision has under other paths.
func buildRevision(rev, dir string) error {
	if _, err := os.Stat(filepath.Join(dir, "bench")); err == nil {
		return nil // it is built last
	}
	src := filepath.Join(dir, "src")
	if err := extract(rev, src); err != nil {
		return err
	}
	if err := buildDoozer(src, dir); err != nil { // before any of its packages is replaced
		return err
	}
	bench := filepath.Join(src, "test", "bench")
	along := []string{"test/bench"}
	if _, err := os.Stat(filepath.Join(src, "drill/testbed")); err != nil {
		along = append(along, "drill/proxy", "drill/strace") // today's testbed needs today's
	}
	for _, pkg := range []string{"drill/testbed", "client/readiness", "internal/format", "internal/sys"} {
		if _, err := os.Stat(filepath.Join(src, pkg)); err != nil {
			along = append(along, pkg)
		}
	}
	for _, pkg := range along {
		from := os.DirFS(filepath.Join("../..", pkg))
		to := filepath.Join(src, pkg)
		if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, from)); err != nil {
			return err
		}
	}
	if err := addGeneration(filepath.Join(src, "client/session")); err != nil {
		return err
	}
	return build(bench, ".", filepath.Join(dir, "bench"), "-mod=mod")
}

// addGeneration lets today's source call liveness.Session.Generation in a revision that has the
// method in package session, which is in dir, and may call it Life.
func addGeneration(dir string) error {
	const (
		pkg    = "package liveness\nimport \"github.com/doozer-store/doozer/client/session\"\ntype Session = session.Session\n"
		method = "func (s *Session) Generation(ctx context.Context) (*Life, error) { return s.Life(ctx) }\n"
	)
	if _, err := os.Stat(filepath.Join(dir, "liveness")); err == nil {
		return nil
	}
	if err := os.CopyFS(dir, fstest.MapFS{"liveness/session.go": {Data: []byte(pkg)}}); err != nil {
		return err
	}
	file := filepath.Join(dir, "session.go")
	text, err := os.ReadFile(file)
	if err != nil || !bytes.Contains(text, []byte("func (s *Session) Life(")) {
		return err
	}
	return os.WriteFile(file, append(text, method...), 0o644)
}

// extract writes the tree of a git revision to dir.
func extract(rev, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	cmd := exec.Command("sh", "-c", `git archive "$1" | tar -x -C "$2"`, "sh", rev, dir)
	cmd.Dir = "../.."
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("git archive %s: %w\n%s", rev, err, out)
	}
	return nil
}
