package render

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// The library's functions for objects reject the Meta of an instance. The order of its keys and
// values is also random, so each execution would change the file.

// members returns the members of an object. Null has none.
func members(object any) (map[string]any, error) {
	switch object := object.(type) {
	case nil:
		return nil, nil
	case map[string]any:
		return object, nil
	case map[string]string:
		all := make(map[string]any, len(object))
		for key, text := range object {
			all[key] = text
		}
		return all, nil
	}
	return nil, errors.New("the argument is not an object")
}

func keys(object any) ([]string, error) {
	all, err := members(object)
	return slices.Sorted(maps.Keys(all)), err
}

// values returns the values of an object, or of the result of find.
func values(object any) ([]any, error) {
	list := []any{}
	if files, ok := object.([]file); ok {
		for _, f := range files {
			list = append(list, f.Value)
		}
		return list, nil
	}
	all, err := members(object)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[key])
	}
	return list, err
}

func hasKey(object any, key string) (bool, error) {
	all, err := members(object)
	_, found := all[key]
	return found, err
}

// selectMembers adapts the library's pick or omit.
func selectMembers(function any) func(any, ...string) (map[string]any, error) {
	choose := function.(func(map[string]any, ...string) map[string]any)
	return func(object any, names ...string) (map[string]any, error) {
		all, err := members(object)
		return choose(all, names...), err
	}
}

// dig returns a nested member. Its arguments are the keys, a default, and the object.
func dig(args ...any) (any, error) {
	n := len(args) - 2
	if n < 1 {
		return nil, errors.New("it needs keys, a default and an object")
	}
	otherwise, v := args[n], args[n+1]
	for _, arg := range args[:n] {
		key, ok := arg.(string)
		if !ok {
			return nil, errors.New("a key is not a string")
		}
		all, err := members(v)
		if err != nil || v == nil {
			return nil, fmt.Errorf("can't look up %q in a value that is not an object", key)
		}
		v, ok = all[key]
		if !ok {
			return otherwise, nil
		}
	}
	return v, nil
}
