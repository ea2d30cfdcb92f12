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

// offeredMove is the policy by which a block's first override would move its guest, or "".
func (b Block) offeredMove() Policy {
	if settings := b.Override.Settings(); len(settings) > 0 {
		if p := Policy(settings[0].Word); p == MigrateWithDisks || p == RestartContainer {
			return p
		}
	}
	return ""
}

// onlyStays reports whether the best policy for a block's guest stops the guest on its node.
func (b Block) onlyStays() bool { return !b.stay.IsZero() && b.offeredMove() == "" }

// advise turns the policies that lift a block into advice for this guest.
func (l *leaving) advise(b *Block) {
	move, stay := l.wayBy(b.moveBy), l.wayBy(b.stayBy)
	onlyByHand := l.permanent && b.stayBy == Shutdown && b.Override.IsZero() && move.IsZero()
	switch {
	case onlyByHand && len(l.plan.Blocks) > 0: // the guest's first block has that advice
	case onlyByHand:
		b.Fix = permit.Join("; or ", permit.Text(b.Fix), stay).String()
	case l.permanent, b.Gate == MemoryGate: // overcommit causes no downtime
		b.Override = permit.Join(", or ", b.Override, move, stay)
	default: // ignoring an option is last: the guest may fail to start on its target
		b.Override = permit.Join(", or ", move, stay, b.Override)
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
	case p == RestartContainer && l.permanent && l.named[l.plan.ID] == "":
		return permit.Set("containers", string(RestartContainer)) // the runbooks that remove a node have no argument guests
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
