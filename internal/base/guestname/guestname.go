// Package guestname names the guests that a group selects by their tag.
package guestname

import (
	"cmp"
	"strconv"
	"strings"
)

// longestLabel leaves room for an ID and a cluster in a host name of 63 characters.
const longestLabel = 37

// Candidates are the names that a guest which was selected by its tag can have as a host, the preferred one first.
func Candidates(name string, id int, cluster string) []string {
	label, _, _ := strings.Cut(name, ".")
	numbered := cmp.Or(label[:min(len(label), longestLabel)], "guest") + "-" + strconv.Itoa(id)
	return []string{name, numbered, numbered + "-" + cluster}
}
