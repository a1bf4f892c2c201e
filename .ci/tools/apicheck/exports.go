package main

import (
	"errors"
	"fmt"
	"go/types"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/tools/go/types/typeutil"
)

// checkNew returns an error unless the file list names exactly the exports that now has and
// old lacks.
func checkNew(old, now map[string]*types.Package, list string) error {
	listed, err := readList(list)
	if err != nil {
		return err
	}
	added := exportsOf(now)
	for name := range exportsOf(old) {
		delete(added, name)
	}
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(added)) {
		if !listed[name] {
			problems = append(problems, fmt.Errorf("%s: new export: unexport it, move it to an internal package, or add it to %s", name, list))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if !added[name] {
			problems = append(problems, fmt.Errorf("%s: not a new export: remove it from %s", name, list))
		}
	}
	return errors.Join(problems...)
}

// readList returns the names in a list of new exports, in the form of exportsOf.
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

// exportsOf returns the exported names of the packages, such as "client Open" and
// "client Client.Set".
func exportsOf(pkgs map[string]*types.Package) map[string]bool {
	exports := map[string]bool{}
	for path, pkg := range pkgs {
		for _, name := range pkg.Scope().Names() {
			object := pkg.Scope().Lookup(name)
			if !object.Exported() {
				continue
			}
			exports[path+" "+name] = true
			for _, member := range membersOf(object) {
				if member.Exported() {
					exports[path+" "+name+"."+member.Name()] = true
				}
			}
		}
	}
	return exports
}

// membersOf returns the fields and methods of a type, including the promoted ones. Other objects
// have none.
func membersOf(object types.Object) []types.Object {
	if _, ok := object.(*types.TypeName); !ok {
		return nil
	}
	members := fieldsOf(object.Type(), map[types.Type]bool{})
	for _, method := range typeutil.IntuitiveMethodSet(object.Type(), nil) {
		members = append(members, method.Obj())
	}
	return members
}

// fieldsOf returns the fields of a struct, and of those that it embeds. It skips the types in seen.
func fieldsOf(t types.Type, seen map[types.Type]bool) (fields []types.Object) {
	if pointer, ok := t.Underlying().(*types.Pointer); ok {
		t = pointer.Elem()
	}
	s, ok := t.Underlying().(*types.Struct)
	if !ok || seen[t] {
		return nil
	}
	seen[t] = true
	for field := range s.Fields() {
		fields = append(fields, field)
		if field.Embedded() {
			fields = append(fields, fieldsOf(field.Type(), seen)...)
		}
	}
	return fields
}
