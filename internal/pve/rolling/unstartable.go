package rolling

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// OfferedStops are the guests that the blocks advise to stop. The caller checks whether they can start again.
func OfferedStops(blocks []Block) (ids []int) {
	for _, b := range blocks {
		ids = append(ids, b.stops...)
		if b.onlyStays() || b.drive != "" { // Auto stops a VM for its CD
			ids = append(ids, b.id)
		}
	}
	return lists.SortedSet(ids)
}

// withholdStop replaces the offer to stop a guest with the fix that lets the guest start.
func (b *Block) withholdStop(failure module.Diagnosis) {
	b.Saw += "; " + failure.Saw
	b.Fix = failure.Fix
	b.Override, b.stay, b.stops = permit.Permission{}, permit.Permission{}, nil
}
