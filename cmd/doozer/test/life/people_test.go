package life

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
)

const (
	settingsDir = "/app/settings"
	releaseDir  = "/app/release"
	// There are up to settingCount settings, and a release has releaseFiles files.
	settingCount = 40
	releaseFiles = 100
)

// people has the settings as the company's people expect them.
type people struct {
	mu       sync.Mutex // held during a change
	settings version
	first    version
}

// version is a directory at a rev.
type version struct {
	rev   int64
	files tree
}

// startPeople starts the people, who change settings, and the CI job, which deploys
// about twice a day.
func (w *world) startPeople() {
	p := &w.people
	r := w.newRand("people")
	p.settings = w.apply(w.site.adminKey(), settingsDir, edited(r, tree{}, 2*settingCount))
	p.first = p.settings

	w.programs.Go(func() {
		earlier := p.first
		for w.sleep(time.Duration(r.Int64N(int64(2 * w.editPeriod)))) {
			p.mu.Lock()
			switch r.IntN(10) {
			case 0:
				earlier = p.settings
			case 1:
				p.settings = w.revert(earlier)
			case 2, 3:
				p.settings = w.apply(w.site.adminKey(), settingsDir, edited(r, p.settings.files, 5))
			default:
				p.settings = w.set(p.settings, someSetting(r), fmt.Sprint(r.Uint64()))
			}
			p.mu.Unlock()
		}
	})
	w.programs.Go(func() {
		r := w.newRand("deploys")
		for w.sleep(time.Duration(r.Int64N(int64(w.day)))) {
			w.apply(w.key("ci"), releaseDir, newRelease(r))
		}
	})
}

func someSetting(r *rand.Rand) string {
	n := r.IntN(settingCount)
	return fmt.Sprintf("%s/team%d/option%d", settingsDir, n%4, n)
}

// edited returns a copy of settings with some changes and deletions.
func edited(r *rand.Rand, settings tree, changes int) tree {
	settings = maps.Clone(settings)
	for range changes / 5 {
		delete(settings, someSetting(r))
	}
	for range changes {
		settings[someSetting(r)] = fmt.Sprint(r.Uint64())
	}
	return settings
}

// newRelease returns the files of a build. Their names are new, like those of hashed assets.
func newRelease(r *rand.Rand) tree {
	files := tree{releaseDir + "/version": fmt.Sprint(r.Uint64())}
	for range releaseFiles {
		files[fmt.Sprintf("%s/assets/%x.js", releaseDir, r.Uint64())] = strings.Repeat(fmt.Sprint(r.Uint32()), 20)
	}
	return files
}

func (w *world) set(old version, path, value string) version {
	files := maps.Clone(old.files)
	files[path] = value
	return w.changed(settingsDir, files, w.doozer("set", path, value, "-m", "by hand"))
}

// apply makes a directory equal to files, as from a checkout.
func (w *world) apply(key, dir string, files tree) version {
	checkout, err := os.MkdirTemp(w.dir, "checkout")
	if !w.ok("create a checkout", err) {
		return version{files: files}
	}
	defer os.RemoveAll(checkout)
	for path, value := range files {
		local := filepath.Join(checkout, strings.TrimPrefix(path, dir))
		w.ok("create a checkout", os.MkdirAll(filepath.Dir(local), 0o777))
		w.ok("create a checkout", os.WriteFile(local, []byte(value), 0o666))
	}
	return w.changed(dir, files, w.doozerAs(key, "apply", checkout, dir, "--yes", "-m", "from git"))
}

func (w *world) revert(to version) version {
	if maps.Equal(to.files, w.people.settings.files) {
		return w.people.settings
	}
	return w.changed(settingsDir, to.files, w.doozer("revert", settingsDir, "--to", fmt.Sprint(to.rev)))
}

// changed checks that a command has left dir with the given files, and enters its writes in the
// book. The last line of its output is its rev.
func (w *world) changed(dir string, want tree, output string) version {
	lines := strings.Split(strings.TrimSpace(output), "\n")
	rev, err := strconv.ParseInt(lines[len(lines)-1], 10, 64)
	if !w.ok("read the rev of a command", err) {
		return version{files: want}
	}
	got := tree{}
	for f, err := range w.admin.Walk(w.ctx, dir+"/**", client.AtRev(rev)) {
		if !w.ok("read "+dir, err) {
			break
		}
		got[f.Path] = string(f.Value)
		if f.Rev == rev {
			w.book.acknowledged(f.Path, string(f.Value), rev)
		}
	}
	if !maps.Equal(got, want) {
		w.failf("%s at rev %d has %v, want %v", dir, rev, got, want)
	}
	w.record.update(func(r *record) { r.Commands++ })
	return version{rev, want}
}

// checkUndo reverts all settings to the first hour of the run.
func (w *world) checkUndo() {
	p := &w.people
	p.mu.Lock()
	defer p.mu.Unlock()
	p.settings = w.set(p.settings, settingsDir+"/last", "word")
	p.settings = w.revert(p.first)
}
