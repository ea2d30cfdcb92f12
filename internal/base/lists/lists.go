// Package lists has what package slices lacks. As with a loop that appends, a new list without elements is nil.
package lists

import "slices"

// Map is the list of what f gives for each element.
func Map[E, V any](list []E, f func(E) V) (values []V) {
	values = slices.Grow(values, len(list))
	for _, e := range list {
		values = append(values, f(e))
	}
	return values
}

// Filter is a new list of the elements that match.
func Filter[S ~[]E, E any](list S, match func(E) bool) (kept S) {
	for _, e := range list {
		if match(e) {
			kept = append(kept, e)
		}
	}
	return kept
}

// Find returns the first element that matches.
func Find[E any](list []E, match func(E) bool) (first E, found bool) {
	if i := slices.IndexFunc(list, match); i >= 0 {
		return list[i], true
	}
	return first, false
}

// First is the first element that matches, or the zero value.
func First[E any](list []E, match func(E) bool) E {
	first, _ := Find(list, match)
	return first
}

// AppendNew appends those elements that the list does not have yet.
func AppendNew[S ~[]E, E comparable](list S, more ...E) S {
	for _, e := range more {
		if !slices.Contains(list, e) {
			list = append(list, e)
		}
	}
	return list
}
