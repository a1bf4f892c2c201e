// Apicheck checks that programs written for one version of doozer compile with another.
//
//	apicheck LIST OLD NEW PACKAGE...
//
// OLD and NEW are the directories of the two versions. Apicheck prints each incompatible change
// of the packages, and exits with status 1 if there is one.
//
// The file LIST names the changes that are deliberate. Each line has a package, some of its
// names, and the reason. The name of a type includes its fields and methods:
//
//	client Restartable ReadConfig.Restartable  # it has no effect
package main

import (
	"errors"
	"fmt"
	"go/types"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

const module = "github.com/doozer-store/doozer/"

func main() {
	log.SetFlags(0)
	if len(os.Args) < 5 {
		log.Fatal("usage: apicheck LIST OLD NEW PACKAGE...")
	}
	if err := check(os.Args[1], os.Args[2], os.Args[3], os.Args[4:]); err != nil {
		log.Fatal(err)
	}
}

func check(list, oldDir, newDir string, patterns []string) error {
	listed, err := readList(list)
	if err != nil {
		return err
	}
	old, err := load(oldDir, patterns)
	if err != nil {
		return fmt.Errorf("load %s: %w", oldDir, err)
	}
	now, err := load(newDir, patterns)
	if err != nil {
		return fmt.Errorf("load %s: %w", newDir, err)
	}
	var problems []error
	unused := maps.Clone(listed)
	for _, path := range slices.Sorted(maps.Keys(old)) {
		for _, change := range breaks(path, old[path], now[path]) {
			name, _, _ := strings.Cut(receiver.Replace(change), ":")
			name, _, _ = strings.Cut(path+" "+name, ",")
			owner, _, _ := strings.Cut(name, ".")
			if !listed[name] && !listed[owner] {
				problems = append(problems, fmt.Errorf("package %s: %s", path, change))
			}
			delete(unused, name)
			delete(unused, owner)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unused)) {
		problems = append(problems, fmt.Errorf("%s: still works: remove it from %s", name, list))
	}
	return errors.Join(problems...)
}

// receiver turns apidiff's "(*T).Method" into "T.Method".
var receiver = strings.NewReplacer("(*", "", ")", "")

// breaks returns apidiff's messages about the incompatible changes of a package, sorted.
func breaks(path string, old, now *types.Package) (messages []string) {
	for _, change := range apidiff.Changes(old, now).Changes {
		if !change.Compatible && !isNewCall(path, change.Message) {
			messages = append(messages, change.Message)
		}
	}
	slices.Sort(messages)
	return messages
}

// readList returns the names in a list, such as "client Open" and "client Client.Set".
func readList(file string) (map[string]bool, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	listed := map[string]bool{}
	for i, line := range strings.Split(string(text), "\n") {
		names, reason, _ := strings.Cut(line, "#")
		words := strings.Fields(names)
		if len(words) == 0 {
			continue
		}
		if len(words) == 1 || strings.TrimSpace(reason) == "" {
			return nil, fmt.Errorf("%s:%d: write PACKAGE NAME... # REASON", file, i+1)
		}
		for _, name := range words[1:] {
			listed[words[0]+" "+name] = true
		}
	}
	return listed, nil
}

// methodAdded matches apidiff's message about a new method of a client interface.
var methodAdded = regexp.MustCompile(`^\w+Client\.\w+: added`)

// isNewCall reports whether a change comes from a new call in a protocol:
// protoc-gen-go-grpc adds a method to the client's interface.
func isNewCall(pkg, change string) bool {
	return strings.HasPrefix(pkg, "proto") && methodAdded.MatchString(change)
}

// load returns the packages in dir that match patterns, by their paths within the module.
func load(dir string, patterns []string) (map[string]*types.Package, error) {
	mode := packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedExportFile
	found, err := packages.Load(&packages.Config{Dir: dir, BuildFlags: []string{"-buildvcs=false"}, Mode: mode}, patterns...)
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
