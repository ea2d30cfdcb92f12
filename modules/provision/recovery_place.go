package provision

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/held"
)

// redirectAdvice tells how an argument of a recovery replaces a storage or a bridge. It is empty outside a recovery.
func (p *planning) redirectAdvice(argument, missing string) permit.Permission {
	if p.restore == nil || !p.restore.recovery {
		return permit.Permission{}
	}
	return permit.Map(argument, missing, "OTHER").After("declare it in the site, or map it to a replacement: ")
}

func (r *recovery) restoreAll(c *catalog, chosen []*candidate, record *held.Recovery) (
	changes []module.Change, originals []original, refusals module.Refusals,
) {
	retired := r.retired(c, chosen, record)
	placed := r.placeAll(c, chosen)
	for _, one := range chosen {
		last := one.own[0]
		awaited := record != nil && slices.Contains(record.Guests, one.ID)
		backedUpSince := awaited && !last.Undated && last.Time.Unix() > record.Newest
		if backedUpSince && !slices.Contains(r.recoveryArgs.Guests, one.ID) {
			refusal := one.refuse("a new backup of the guest was created after the recovery started: "+last.Volume, "an original guest that is powered off",
				"power off the original guest")
			module.Offer(refusal, permit.List("guests", one.ID).Then(", once you know who created that backup"))
			refusals = append(refusals, r.refusalsOf(one, refusal)...)
			continue
		}
		restored, err := placed[one.ID].restored, placed[one.ID].err
		if err != nil {
			refusals = append(refusals, r.refusalsOf(one, err)...)
			continue
		}
		one.retired = retired[one.ID]
		why := r.staysStopped(one, restored, retired[one.ID])
		change := one.restoreChange(restored, why == "", one.begun)
		if shown, ok := change.After.(map[string]string); ok && why != "" {
			shown["stays stopped"] = string(why)
		}
		if why == "" {
			r.earlier.placed[restored.guest.Node] += restored.guest.Memory
		}
		change.Predicted = cmp.Or(r.coming, one.forecast)
		if !one.begun {
			originals = append(originals, restored.original)
		}
		changes = append(changes, change)
	}
	return changes, originals, refusals
}

// spread turns the times of single restores into each node's share of the whole, and tells how much room stays.
func (r *recovery) spread(changes []module.Change) {
	busy, byNode := map[string]time.Duration{}, map[string]time.Duration{}
	var whole time.Duration
	for _, c := range changes {
		byNode[c.Host] += c.Impact.Takes
		for slot, limit := range c.Slots {
			busy[slot] += c.Impact.Takes / time.Duration(limit)
			whole = max(whole, busy[slot], c.Impact.Takes)
		}
	}
	longest := slices.Max(slices.Collect(maps.Values(byNode)))
	for i := range changes {
		changes[i].Impact.Takes = time.Duration(float64(changes[i].Impact.Takes) * float64(whole) / float64(longest))
	}
	if r.t.Performing() {
		return
	}
	for _, place := range slices.Sorted(maps.Keys(r.earlier.restores)) {
		name, node, _ := strings.Cut(place, "@")
		s, _, _ := r.storage(name)
		having := storage.NodesOf(s, r.nodes)
		if len(having) == 0 { // an earlier task may give it some
			continue
		}
		node = cmp.Or(node, having[0])
		host := &nodeHost{planning: r.planning, node: r.capacityOf(r.nodes).nodes[node]}
		if free, known := host.free(name); known {
			r.remark("the disks need up to %s of the %s that are free on %s", guest.FormatBytes(r.earlier.restores[place]), guest.FormatBytes(free), place)
		}
	}
	r.remark("the restores take about %s, if each restore reads %s per second", humanize.Duration(whole), guest.FormatBytes(restoreRate))
}
