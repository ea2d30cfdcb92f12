package rolling

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// The policy Auto migrates a guest in any way that works. It shuts the guest down only if a configuration holds the guest on its node,
// or if that at least halves the downtime of a container (stay.go).

// configured are the obstacles that last until somebody changes the configuration of the guest, a storage or a node.
var configured = []guest.Code{
	guest.LocalDevice, guest.MappingMissing, guest.LocalMedium, guest.LocalPath, guest.HasSnapshot, guest.HasClones, guest.ForeignVolume,
	guest.StorageMissing, guest.StorageContent, guest.StorageKind, guest.NotReplicated, guest.JobFails, guest.BridgeMissing,
	guest.CPUDiffers, guest.TargetLacks, guest.PrivateBridge, guest.PreconditionsSaid,
}

// autoMayStop reports whether Auto may shut a guest down at all. HA declares that its guests must run, and nothing would start a guest
// on a node that does not return.
func (m *sim) autoMayStop(r *resident) bool {
	return r.policy == Auto && !r.ByHA() && !m.s.Policies.Permanent
}

// isHeld reports whether a lasting obstacle keeps a guest from each other node, including the nodes that are absent or full.
func (m *sim) isHeld(r *resident) bool {
	if len(m.s.Site.Unread) > 0 { // an unread storage would look like a missing one
		return false
	}
	lasts := func(why guest.Reason) bool {
		return slices.Contains(configured, why.Code) && !why.MayPass || why.Code == guest.OlderTarget && m.s.Rollback
	}
	for to := range m.places {
		if to == r.at {
			continue
		}
		lasting := lists.Filter(m.findObstacles(r, to, Auto.Options()).Reasons, lasts)
		if len(lasting) == 0 {
			return false
		}
		if slices.ContainsFunc(lasting, r.everywhere) {
			break
		}
	}
	return true
}

// tooSlow is the reason against copying the disks of a guest under Auto, if the migration would be cancelled before its end.
func (m *sim) tooSlow(r *resident, move guest.Move) (why guest.Reason, slow bool) {
	takes, limit := move.Duration(m.s.Speeds.each()), m.s.Speeds.Limit
	usesAuto := r.policy == Auto || m.s.Policies.Default == Auto
	if !usesAuto || len(move.New) == 0 || limit == 0 || takes <= limit {
		return guest.Reason{}, false
	}
	enough := fmt.Sprintf("%dh", 2*takes/time.Hour+1)
	return guest.Reason{
		Code: guest.TooSlow, Want: "a migration that ends within its time limit", Override: permit.Set("move_timeout", enough),
		Saw: fmt.Sprintf("its migration with the disks takes about %s, but its time limit is %s",
			humanize.Span(takes.Round(time.Minute)), humanize.Span(limit)),
	}, true
}

// DescribeAuto says what an approval covers, if a guest that appears later can get the policy Auto.
func (p Policies) DescribeAuto() []string {
	if !slices.Contains(append(slices.Collect(maps.Values(p.Tags)), p.Default, p.Containers), Auto) {
		return nil
	}
	return []string{`With the policy "auto", an approval also covers the stops of guests that appear or change later.`}
}

// OfferAuto makes Auto the first override of each block that Auto lifts, unless Auto would cause a new block.
func OfferAuto(s Situation, blocks []Block) []Block {
	var kinds []guest.Kind
	for _, b := range blocks {
		kinds = lists.AppendNew(kinds, s.kindsFor(b)...)
	}
	if len(kinds) == 0 {
		return blocks
	}
	_, tried := chooseStays(s.withPolicies(func(p Policies) Policies { return p.withAuto(kinds) }), bestPlaced)
	before, after := lists.Map(bestPlaced(s).Blocks, Block.subject), lists.Map(tried.Blocks, Block.subject)
	if len(lists.Without(after, before...)) > 0 {
		return blocks
	}
	return lists.Map(blocks, func(b Block) Block {
		if !slices.Contains(after, b.subject()) {
			b.auto = permit.Join(" and ", lists.Map(s.kindsFor(b), autoFor)...)
		}
		return b
	})
}

// overrides are the ways past a block, beginning with Auto if that is one.
func (b Block) overrides() permit.Permission { return permit.Join(", or ", b.auto, b.Override) }

// subject is the guest that a block concerns, or else its problem.
func (b Block) subject() string { return cmp.Or(b.Guest, b.Name()) }

// kindsFor are the kinds of a block's guests that have a default policy other than Auto. It leaves out a guest that would not start
// again.
func (s Situation) kindsFor(b Block) (kinds []guest.Kind) {
	if b.Gate == ServerGate {
		return nil
	}
	for _, id := range append([]int{b.id}, b.stops...) {
		g, exists := s.Site.Guest(id)
		_, staysDown := s.Unstartable[id]
		if policy, named := s.Policies.of(&g); exists && !named && policy != Auto && !staysDown {
			kinds = append(kinds, g.Kind)
		}
	}
	return lists.SortedSet(kinds)
}

func (p Policies) withAuto(kinds []guest.Kind) Policies {
	if slices.Contains(kinds, guest.VM) {
		p.Default = Auto
	}
	if slices.Contains(kinds, guest.CT) {
		p.Containers = Auto
	}
	return p
}

func autoFor(kind guest.Kind) permit.Permission {
	if kind == guest.CT {
		return permit.Set("containers", string(Auto))
	}
	return permit.Set("policy", string(Auto))
}
