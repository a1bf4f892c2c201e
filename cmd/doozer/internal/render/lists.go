package render

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// Templates build a list with {{$list = append $list $x}} in a loop. That takes linear time only if
// append neither copies the list nor measures it again. But lists are values: two appends to one
// list must not affect each other. So append leaves a listEnd just behind the last element, in the
// spare capacity. The first append to that list overwrites it, and any other makes a copy.

// listEnd marks the start of unused capacity. size counts the elements before it, as spaceAfter
// does.
type listEnd struct{ size int }

// endOf returns the mark behind a list, if there is one.
func endOf(list []any) (end listEnd, ok bool) {
	if n := len(list); n < cap(list) {
		end, ok = list[:n+1][n].(listEnd)
	}
	return end, ok
}

// extend returns a list with more elements. The original keeps its elements.
func extend(list any, more ...any) ([]any, error) {
	all, _ := list.([]any)
	end, ok := endOf(all)
	if !ok {
		first, err := elements(list)
		if err != nil {
			return nil, err
		}
		all = nil
		more = slices.Concat(first, more)
	}
	space := maxValue() - end.size
	for _, v := range more {
		space = spaceAfter(space, v)
	}
	if space < 0 {
		return nil, largeValueError{}
	}
	all = append(append(all, more...), listEnd{maxValue() - space})
	return all[:len(all)-1], nil
}

func appendOne(list, v any) ([]any, error) { return extend(list, v) }

func concat(lists ...any) ([]any, error) {
	if len(lists) == 0 {
		return []any{}, nil
	}
	all, err := extend(lists[0])
	for i := 1; i < len(lists) && err == nil; i++ {
		var more []any
		if more, err = elements(lists[i]); err == nil {
			all, err = extend(all, more...)
		}
	}
	return all, err
}

// slice is like the function of package template, which would let a template see spare capacity.
func slice(item any, indexes ...int) (any, error) {
	v := reflect.ValueOf(item)
	switch {
	case v.Kind() != reflect.String && v.Kind() != reflect.Slice:
		return nil, errors.New("the argument is neither a string nor a list")
	case len(indexes) > 3 || len(indexes) == 3 && v.Kind() == reflect.String:
		return nil, errors.New("too many indexes")
	}
	bounds := []int{0, v.Len(), v.Len()}
	copy(bounds, indexes)
	if bounds[0] < 0 || !slices.IsSorted(bounds) || bounds[2] > v.Len() {
		return nil, fmt.Errorf("the indexes %v are out of range for the length %d", indexes, v.Len())
	}
	if v.Kind() == reflect.String {
		return v.Slice(bounds[0], bounds[1]).Interface(), nil
	}
	return v.Slice3(bounds[0], bounds[1], bounds[1]).Interface(), nil
}
