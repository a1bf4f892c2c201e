// Package version has the version of doozer. docs/versions.md describes its promise.
package version

import (
	"regexp"
	"runtime/debug"
)

// Number is the version of the programs, the packages and the clients. After a change,
// "make version" copies it to the clients.
const Number = "0.11.0"

// commitLen is the number of digits to which Go shortens a commit.
const commitLen = 12

// Build describes the sources of a program.
type Build struct {
	// Commit has at least commitLen digits. It is empty if it is unknown.
	Commit string
	// Dirty is set if the checkout had uncommitted changes.
	Dirty bool
}

// This returns the build of the running program.
func This() Build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return Build{}
	}
	return buildOf(info)
}

func buildOf(info *debug.BuildInfo) Build {
	var b Build
	// After "go install MODULE@REV", only the module's pseudo-version has the commit.
	if m := regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})\b`).FindStringSubmatch(info.Main.Version); m != nil {
		b.Commit = m[1]
	}
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision" && len(s.Value) >= commitLen:
			b.Commit = s.Value
		case s.Key == "vcs.modified":
			b.Dirty = s.Value == "true"
		}
	}
	return b
}

// String returns the version as one word, such as v0.1.0+0123456789ab.
func (b Build) String() string {
	if b.Commit == "" {
		return "v" + Number
	}
	s := "v" + Number + "+" + b.Commit[:commitLen]
	if b.Dirty {
		s += ".dirty"
	}
	return s
}
