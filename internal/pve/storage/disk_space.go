package storage

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// Preallocates reports whether a type of storage gives each volume all its space at once. No write fails when it is full.
func Preallocates(kind string) bool { return kind == "lvm" }

// HoldsDisks reports whether a storage may have disks of guests, as most types do by default.
func HoldsDisks(entry config.Section) bool {
	content := entry.List("content")
	return len(content) == 0 || slices.ContainsFunc(content, IsOfGuests)
}

// IsOfGuests reports whether volumes of a content type belong to guests.
func IsOfGuests(content string) bool {
	return Generic(content) == "images" || Generic(content) == "rootdir"
}
