package rolling

import (
	"maps"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/permit"
)

func (b *Block) offerOnlyShutdown() {
	b.Override, b.moveBy, b.stayBy = permit.Permission{}, "", Shutdown
}

// advise turns the policies that lift a block into advice for this guest.
func (l *leaving) advise(b *Block) {
	move, stay := l.wayBy(b.moveBy), l.wayBy(b.stayBy)
	onlyByHand := l.permanent && b.stayBy == Shutdown && b.Override.IsZero() && move.IsZero()
	if onlyByHand {
		b.Fix = permit.Join("; or ", permit.Text(b.Fix), stay).String()
	} else {
		b.Override = permit.Join(", or ", b.Override, move, stay)
	}
	if !l.permanent {
		b.stay = stay
	}
	b.moveBy, b.stayBy = "", ""
}

// wayBy says how the guest gets a policy. On a node that does not come back, nothing would start it again.
func (l *leaving) wayBy(p Policy) permit.Permission {
	if p == "" {
		return permit.Permission{}
	}
	own := policyFor([]int{l.plan.ID}, p, l.named)
	switch {
	case p == Shutdown && l.permanent:
		return permit.Text("shut the guest down manually and plan again")
	case p == Leave && l.permanent:
		return permit.Text("stop the guest manually and plan again")
	case p == Leave:
		return own.Then(": the reboot powers the guest off, and pxrun starts the guest afterwards")
	case p == MigrateWithDisks:
		if l.permanent {
			own = permit.Set("policy", string(MigrateWithDisks))
		}
		return own.Then(", which copies the disks over the network")
	}
	return own
}

// policyFor is the argument guests with a policy for at least one guest. It keeps the policies that others already
// have: pasted, it replaces the whole map.
func policyFor(ids []int, p Policy, named map[int]Policy) permit.Permission {
	var further []permit.Entry
	for _, id := range ids[1:] {
		further = append(further, permit.Entry{Key: strconv.Itoa(id), Value: string(p)})
	}
	for _, id := range slices.Sorted(maps.Keys(named)) {
		if named[id] != "" && !slices.Contains(ids, id) {
			further = append(further, permit.Entry{Key: strconv.Itoa(id), Value: string(named[id])})
		}
	}
	return permit.Map("guests", strconv.Itoa(ids[0]), string(p), further...)
}
