package upgrade

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// The HA manager works in rounds of ten seconds, and needs about five of them to move a container. Guests without HA move meanwhile.

// overlap lets the changes that follow a wait for the HA manager begin during that wait.
type overlap struct {
	// spare is how many migrations of the HA manager fit within the limit, beside pxrun's own.
	spare int
	begin func()
}

// newOverlap takes the number of pxrun's own migrations, and the slot that limits them. If they could fill it, the wait takes one place.
func newOverlap(waits *module.Change, slot string, limit, own int) *overlap {
	begun := make(chan struct{})
	waits.Overlap = begun
	o := &overlap{spare: max(limit-own, 0), begin: sync.OnceFunc(func() { close(begun) })}
	if o.spare == 0 && limit > 1 {
		o.spare = 1
		waits.Slots = map[string]int{slot: limit}
	}
	return o
}

// offer takes the number of migrations that the HA manager has yet to finish.
func (o *overlap) offer(migrations int) {
	if o != nil && migrations <= o.spare {
		o.begin()
	}
}

// countLeaving counts the HA guests that are still on a node. asPlanned says that each has got its planned target.
// Until then, no other guest may move: the plan has proved the memory for these targets only, and the HA manager's choice
// depends on where the guests without HA run (pve-ha-manager 5.2.0, Manager.pm, recompute_online_node_usage).
func countLeaving(s *ha.State, node string, plans []rolling.Plan) (leaving int, asPlanned bool) {
	for _, p := range plans {
		svc, _ := s.Service(fmt.Sprintf("%s:%d", p.Kind, p.ID))
		switch {
		case !p.ByHA || p.Fate != rolling.Moves:
		case cmp.Or(svc.Target, svc.Node) != p.To:
			return 0, false
		case svc.Node == node:
			leaving++
		}
	}
	return leaving, true
}
