// Apicheck checks that programs written for one version of doozer compile with another.
//
//	apicheck [-new LIST] OLD NEW PATTERN...
//
// OLD and NEW are the directories of the two versions. The patterns select packages of OLD.
// Apicheck prints each incompatible change, and exits with status 1 if there is one.
//
// With -new, it also fails unless the file LIST names exactly the exports that only NEW has.
// Each line of LIST has a package, some of its names, and the reason for them:
//
//	client Client.Rights Rights  # programs need to know what they may write
package main

import (
	"errors"
	"flag"
	"fmt"
	"go/types"
	"log"
	"maps"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

const module = "github.com/doozer-store/doozer/"

func main() {
	log.SetFlags(0)
	list := flag.String("new", "", "`file` that must name the new exports")
	flag.Parse()
	if flag.NArg() < 3 {
		log.Fatal("usage: apicheck [-new LIST] OLD NEW PATTERN...")
	}
	if err := check(flag.Arg(0), flag.Arg(1), *list, flag.Args()[2:]); err != nil {
		log.Fatal(err)
	}
}

func check(oldDir, newDir, list string, patterns []string) error {
	old, err := load(oldDir, patterns...)
	if err != nil {
		return fmt.Errorf("load %s: %w", oldDir, err)
	}
	now, err := load(newDir, "./...")
	if err != nil {
		return fmt.Errorf("load %s: %w", newDir, err)
	}
	var breaks []error
	for _, path := range slices.Sorted(maps.Keys(old)) {
		if now[path] == nil {
			breaks = append(breaks, fmt.Errorf("package %s: removed", path))
			continue
		}
		for _, change := range apidiff.Changes(old[path], now[path]).Changes {
			if !change.Compatible && !isNewCall(path, change.Message) {
				breaks = append(breaks, fmt.Errorf("package %s: %s", path, change.Message))
			}
		}
	}
	if list != "" {
		breaks = append(breaks, checkNew(old, now, list))
	}
	return errors.Join(breaks...)
}

// methodAdded matches apidiff's message about a new method of a client interface.
var methodAdded = regexp.MustCompile(`^\w+Client\.\w+: added`)

// isNewCall reports whether a change comes from a new call in a protocol:
// protoc-gen-go-grpc adds a method to the client's interface.
func isNewCall(pkg, change string) bool {
	return strings.HasPrefix(pkg, "proto") && methodAdded.MatchString(change)
}

// isLibrary reports whether users' programs may import the package at path.
func isLibrary(path string) bool {
	names := strings.Split(strings.TrimPrefix(path, module), "/")
	return !slices.Contains(names, "internal") && !slices.Contains([]string{"cmd", "test", "examples"}, names[0])
}

// load returns the libraries in dir that match patterns, by their paths within the module.
func load(dir string, patterns ...string) (map[string]*types.Package, error) {
	cfg := &packages.Config{Dir: dir, BuildFlags: []string{"-buildvcs=false"}, Mode: packages.NeedName}
	found, err := packages.Load(cfg, patterns...)
	if err != nil {
		return nil, err
	}
	var libraries []string
	for _, p := range found {
		if isLibrary(p.PkgPath) && p.Name != "main" {
			libraries = append(libraries, p.PkgPath)
		}
	}
	cfg.Mode |= packages.NeedTypes | packages.NeedImports | packages.NeedExportFile
	found, err = packages.Load(cfg, libraries...)
	if err != nil {
		return nil, err
	}
	all := map[string]*types.Package{}
	for _, p := range found {
		if len(p.Errors) > 0 {
			return nil, fmt.Errorf("package %s: %v", p.PkgPath, p.Errors)
		}
		all[strings.TrimPrefix(p.PkgPath, module)] = p.Types
	}
	return all, nil
}
