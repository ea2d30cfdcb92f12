package lease

import (
	"fmt"
	"slices"
)

// rejectAlias refuses a host whose local lease this run has taken under another name: both names lead to one machine. The shared
// file proves that, while clones share a machine ID and containers a boot ID. A name that is not in use belongs to a host that was
// renamed before the run was resumed.
func (h *holding) rejectAlias(host, other string) error {
	if other == "" {
		return nil
	}
	inUse := slices.Contains(h.hosts, other)
	for key := range h.l.held.Range {
		if held, ok := key.(*holding); ok && slices.Contains(held.hosts, other) {
			inUse = true
		}
	}
	if !inUse {
		return nil
	}
	return fmt.Errorf("%s and %s are the same machine, so every change would be made twice; "+
		"correct the addresses, or remove one of the two hosts from the site", min(host, other), max(host, other))
}
