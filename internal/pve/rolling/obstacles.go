package rolling

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// weight classifies an obstacle to a migration by what it takes to get past it.
type weight int

const (
	needsPermission weight = iota // a policy lets the guest migrate
	needsFix                      // a harmless command or some time removes the cause
	needsStop                     // the guest cannot leave its node
)

func (b Block) weight() weight {
	if b.drive != "" {
		return needsFix
	}
	switch b.Code {
	case guest.LocalDisk, guest.NeedsRestart:
		return needsPermission
	case guest.StateUnknown, guest.MoveRefused, guest.JobRemoved, guest.TooSlow:
		return needsFix
	default:
		if b.unreadTarget {
			return needsFix
		}
		return needsStop
	}
}

// isCertain reports whether an obstacle proves that the guest cannot migrate. Only then may a default policy stop the guest.
func (b Block) isCertain() bool {
	doubts := []guest.Code{guest.UnknownOption, guest.StateUnknown, guest.MoveRefused}
	return !b.unreadTarget && !slices.Contains(doubts, b.Code)
}

// LacksFacts reports whether an obstacle may only follow from something that could not be read.
func (b Block) LacksFacts() bool { return b.unreadTarget || b.Gate == UnknownGate }

// isUnreadTarget reports whether only a failed read keeps guests from a node.
func (p *place) isUnreadTarget() bool { return p.readFailed && !p.out && !p.drained && !p.maintained }

// sortByWeight puts the obstacle first that decides what happens to a guest.
func sortByWeight(blocks []Block) {
	slices.SortStableFunc(blocks, func(a, b Block) int { return cmp.Compare(b.weight(), a.weight()) })
}

// withOffers completes one of a guest's blocks with the policies that get past all its lasting obstacles. An obstacle
// that only needs a fix gets no policy, because the policy would stop the guest at every later drain.
func (r *resident) withOffers(b Block, all []Block) Block {
	if b.drive != "" {
		b.Fix = r.EjectAdvice(drivesOf(all)...)
	}
	bound := slices.ContainsFunc(all, func(o Block) bool {
		// No policy lets an HA container restart and copy its disks.
		return o.weight() == needsStop || (o.Code == guest.LocalDisk && r.Kind == guest.CT)
	})
	offered := !b.Override.IsZero() || b.stayBy != ""
	switch {
	case b.Code == guest.InHAError, b.Code == guest.HADisarmed:
		return b // a shutdown needs the HA manager too
	case !bound && b.weight() == needsFix:
		b.Override, b.moveBy, b.stayBy = permit.Permission{}, "", ""
	case !offered, bound && b.weight() != needsStop:
		b.offerOnlyShutdown()
	}
	if r.ignoresShutdown() && b.stayBy == Shutdown {
		b.stayBy = Leave
	}
	return b
}

// drivesOf are the CD drives whose media cause some of the blocks.
func drivesOf(blocks []Block) (drives []string) {
	for _, b := range blocks {
		if b.drive != "" {
			drives = lists.AppendNew(drives, b.drive)
		}
	}
	return drives
}

// TemporaryProblems name the guests whose shutdown may be needed only because a node is absent or has older versions.
func (p Proof) TemporaryProblems() []string {
	return lists.Map(lists.Filter(p.Blocks, func(b Block) bool { return b.temporary && b.onlyStays() }), Block.Name)
}
