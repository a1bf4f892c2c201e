package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// Version is the build information that the Go toolchain embeds in the program.
type Version struct {
	Version string `json:"version"`
	Commit  string `json:"commit,omitempty"`
	Go      string `json:"go"`
	OS      string `json:"os"`
	Arch    string `json:"arch"`
}

// ThisVersion returns the version of this program.
func ThisVersion() Version {
	v := Version{Version: "unknown", Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	if info.Main.Version != "" {
		v.Version = info.Main.Version
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			v.Commit = s.Value
		}
	}
	return v
}

func (v Version) String() string {
	s := fmt.Sprintf("doozer %s (%s %s/%s", v.Version, v.Go, v.OS, v.Arch)
	if v.Commit != "" {
		s += ", commit " + v.Commit
	}
	return s + ")"
}
