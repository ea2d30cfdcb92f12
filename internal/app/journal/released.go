package journal

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
)

// Released are those of a run's temporary changes that another run has reverted. inPlace is Store.Pending, or its equal.
func Released(left []event.Pending, inPlace func() ([]event.Pending, error)) ([]event.Undone, error) {
	if len(left) == 0 {
		return nil, nil
	}
	still, err := inPlace()
	if err != nil {
		return nil, fmt.Errorf("cannot determine which temporary changes are still in place: %w", err)
	}
	var released []event.Undone
	for _, p := range left {
		if !slices.ContainsFunc(still, func(s event.Pending) bool { return s.Run == p.Run && s.ID == p.ID && s.Undo.Host == p.Undo.Host }) {
			released = append(released, event.Undone{Run: p.Run, Host: p.Undo.Host, ID: p.ID})
		}
	}
	return released, nil
}
