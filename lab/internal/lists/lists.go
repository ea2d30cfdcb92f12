// Package lists has the searches and conversions that the package slices lacks.
package lists

import "slices"

// Find returns the first element that matches.
func Find[E any](list []E, match func(E) bool) (found E, ok bool) {
	if i := slices.IndexFunc(list, match); i >= 0 {
		return list[i], true
	}
	return found, false
}

// First is Find for pointers: nil says that none matches.
func First[E any](list []*E, match func(*E) bool) *E {
	found, _ := Find(list, match)
	return found
}

// Filter returns the elements that match in a new list; nil if there are none.
func Filter[E any](list []E, match func(E) bool) (kept []E) {
	for _, e := range list {
		if match(e) {
			kept = append(kept, e)
		}
	}
	return kept
}

// Map converts each element. The result is never nil, so an empty one is [] in JSON.
func Map[E, R any](list []E, convert func(E) R) []R {
	out := make([]R, len(list))
	for i, e := range list {
		out[i] = convert(e)
	}
	return out
}

// Widths are the lengths of the longest cell in each column.
func Widths(rows [][]string) (widths []int) {
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], len(cell))
		}
	}
	return widths
}
