package bulk

// This file has the checks that keep apply from deleting or publishing something by accident.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/client/undo"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/sys/lazyregexp"
)

// checkValues returns an error if a local file is a key to a cluster, or a placeholder that git
// leaves in a checkout if a filter has not run.
func (a *applier) checkValues() error {
	own := a.ownKey()
	for _, f := range a.want {
		var problem string
		switch {
		case bytes.HasPrefix(f.Value, []byte("\x00GITCRYPT\x00")):
			problem = "is still encrypted; nothing was changed: run 'git-crypt unlock'"
		case bytes.HasPrefix(f.Value, []byte("version https://git-lfs.github.com/spec/")):
			problem = "is a pointer of Git LFS; nothing was changed: run 'git lfs pull'"
		case len(own) > 0 && bytes.Contains(f.Value, own), a.isKeyFile(f):
			problem = "has a key to a doozer cluster; nothing was changed: move it out of " + a.local
		default:
			continue
		}
		return fmt.Errorf("%s %s, or add --exclude %s", a.localName(f.Path), problem, cli.ShellQuote(strings.ReplaceAll(f.Path, ",", "?")))
	}
	return nil
}

// isKeyFile reports whether f is a key file, or the private part of one from 'doozer key --pem'.
func (a *applier) isKeyFile(f client.File) bool {
	if dir, ok := strings.CutSuffix(f.Path, "/tls.key"); ok {
		return keys.HasSecret(slices.Concat(f.Value, readRegularFile(a.localName(dir+"/ca.crt"))))
	}
	return keys.HasSecret(f.Value)
}

// ownKey returns the text of the caller's access key, or nil. That key may have been issued by
// something other than doozer, and isKeyFile would then miss it.
func (a *applier) ownKey() []byte {
	name := a.URI
	if query, ok := strings.CutPrefix(name, "doozer:?"); ok {
		params, _ := url.ParseQuery(query) // client.Open reports a bad URI
		name = params.Get("key")
	}
	if name == "" {
		return nil
	}
	key := readRegularFile(name)
	if key == nil {
		key = readRegularFile(filepath.Join(name, "tls.key"))
	}
	return bytes.TrimSpace(key)
}

// readRegularFile returns the content of a local file, or nil if it can't. It doesn't drain a pipe.
func readRegularFile(name string) []byte {
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() > cli.MaxInput {
		return nil
	}
	text, _ := os.ReadFile(name)
	return text
}

// checkExclude returns an error if pattern can only be a local path, as in "apply settings /app
// --exclude settings/secrets". Globs begin inside DIR, so that one stands for
// /app/settings/secrets. It counts as a mistake unless /app/settings exists in the store or among
// the local files.
func (a *applier) checkExclude(ctx context.Context, pattern string) error {
	local, errLocal := filepath.Abs(a.local)
	named, errNamed := filepath.Abs(pattern)
	if err := errors.Join(errLocal, errNamed); err != nil {
		return err
	}
	rest, inside := strings.CutPrefix(named, local+"/")
	needed, ok := strings.CutSuffix(fullGlobs(a.dir, pattern)[0], "/"+rest)
	if !inside || !ok || !strings.HasPrefix(needed, a.dir+"/") {
		return nil
	}
	if cli.ExistsLocally(a.localName(needed)) {
		return nil
	}
	if _, err := a.db.Stat(ctx, needed); !errors.Is(err, client.ErrNotExist) {
		return nil // it exists, or the store has failed, which applier.plan will report
	}
	return cli.Usagef("--exclude '%s' would protect nothing, because globs begin inside %s: write './%s'", pattern, a.local, rest)
}

// checkPlan returns an error if plan has a change that is known to be a mistake.
func (a *applier) checkPlan(ctx context.Context, plan tree.Plan) error {
	if err := cmp.Or(a.checkDeletions(plan), a.checkKeyDeletions(plan)); err != nil {
		return err
	}
	var written []string
	for _, step := range plan {
		if step.Wanted == nil {
			continue
		}
		if err := a.checkText(step); err != nil {
			return err
		}
		written = append(written, step.Path)
	}
	return a.CheckKeyWrites(ctx, a.db, slices.Values(written))
}

// checkText returns an error if the new value of step is a broken text.
func (a *applier) checkText(step tree.Step) error {
	var old []byte
	if step.Current != nil {
		old = step.Current.Value
	}
	local := a.localName(step.Path)
	anyway := "nothing was changed; to store it anyway, run: " + a.Invocation() + " set " + cli.ShellQuote(step.Path)
	err := cli.CheckText(step.Path, old, step.Wanted.Value)
	switch {
	case err != nil && a.isEnvFile: // err shows a character of the value
		return cli.Usagef("%s has a conflict marker, or is not JSON although the stored value is; %s", local, anyway)
	case err != nil:
		return cli.Usagef("%s: %w; %s --file %s", local, err, anyway, cli.ShellQuote(local))
	case !a.isEnvFile:
		a.WarnJSON(local, step.Wanted.Value)
	}
	return nil
}

// checkKeyDeletions returns an error if plan deletes an etcd key because the local names lack its
// encoding: the file of the etcd key /a is /etcd/a=, not /etcd/a. That is so if there is a local
// file with the key's plain name, or none with the encoded name of any key.
func (a *applier) checkKeyDeletions(plan tree.Plan) error {
	hasKeys := false
	plain := map[string]string{} // wanted paths that lack the encoding, by their encoded form
	for _, f := range a.want {
		if etcdfile.Key(f.Path) != nil {
			hasKeys = true
			continue
		}
		for _, meant := range etcdfile.MeantPaths(f.Path) {
			plain[meant] = f.Path
		}
	}
	for _, path := range deletions(plan) {
		switch {
		case plain[path] != "":
			return cli.Usagef("would delete the etcd key %s, whose file has an encoded name; nothing was changed: rename %s to %s",
				etcdfile.Key(path), a.localName(plain[path]), a.localName(path))
		case !hasKeys && etcdfile.Key(path) != nil:
			return cli.Usagef("would delete the etcd key %s, because no local file has the encoded name of a key, such as %s; "+
				"nothing was changed: rename them, or keep the keys with --exclude '*='", etcdfile.Key(path), a.localName(path))
		}
	}
	return nil
}

// checkDeletions returns an error if plan deletes files that the user probably wants to keep.
func (a *applier) checkDeletions(plan tree.Plan) error {
	deleted := deletions(plan)
	unseen := a.flags.Yes && !a.flags.DryRun // nobody looks at the plan first
	if strings.HasSuffix(a.local, "/") && len(deleted) > 0 && unseen {
		return a.SlashError(a.local, filepath.Clean(a.local))
	}
	for _, dir := range a.submodules {
		if slices.ContainsFunc(deleted, func(path string) bool { return strings.HasPrefix(path, dir+"/") }) {
			return cli.Usagef("%s is a git submodule that is not checked out; nothing was changed: "+
				"run 'git submodule update --init --recursive', or skip it with --exclude", a.localName(dir))
		}
	}
	if limit := a.flags.maxDeletions; uint(len(deleted)) > limit {
		return fmt.Errorf("would delete %s (%s), but --max-deletions is %d; nothing was changed: check DIR and PATH, or raise the limit",
			cli.Count(len(deleted), "file"), undo.FirstAndMore(deleted), limit)
	}
	return nil
}

// submodulePath matches a line of .gitmodules with a path, which may be in quotes.
var submodulePath = lazyregexp.New(`(?mi)^\s*path\s*=\s*(?:"(.*)"|([^#;\n]*))`)

// isSubmodule reports whether a .gitmodules above dir lists it. dir must be absolute.
func isSubmodule(dir string) bool {
	for top := dir; top != filepath.Dir(top); {
		top = filepath.Dir(top)
		text := readRegularFile(filepath.Join(top, ".gitmodules"))
		for _, m := range submodulePath().FindAllStringSubmatch(string(text), -1) {
			if filepath.Join(top, m[1]+strings.TrimSpace(m[2])) == dir {
				return true
			}
		}
	}
	return false
}
