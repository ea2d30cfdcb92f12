package guesthost

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve/guest"
)

// WithTag returns the guests that have a tag, without templates. A guest whose status is unknown counts as running, so
// that a run reports it as unreachable instead of passing it over.
func WithTag(all []guest.Guest, tag string) (running, stopped []guest.Guest) {
	for _, g := range all {
		switch {
		case g.Template || !slices.Contains(g.Tags, tag):
		case g.Status == "stopped":
			stopped = append(stopped, g)
		default:
			running = append(running, g)
		}
	}
	return running, stopped
}
