package provision

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/sourcegraph/conc/iter"
)

// candidate is a guest that the cluster lacks, and that has a backup.
type candidate struct {
	*planning
	backup storage.Backup
	begun  bool
	// archived is the guest in the backup; err is why that could not be read.
	archived guest.Guest
	err      error
}

// abandonedAfter is how much older than the newest of all backups that of a guest may be, for it to count as in use.
const abandonedAfter = 35 * 24 * time.Hour

// planRestores plans the record of the recovery, and then the restores in the order of their starts.
func (r *recovery) planRestores() ([]module.Change, error) {
	c, err := r.catalog(r.how)
	if err != nil {
		return nil, err
	}
	if len(c.byGuest) == 0 {
		return nil, r.refuse("no storage has a backup of any guest", "the storage with the backups",
			"declare that storage in the site, with the old datastore and namespace, or export and path")
	}
	notes, err := readNotes(r.ctx, r.t, r.guests.From, "*")
	if err != nil {
		return nil, err
	}
	record, err := r.readRecord()
	if err != nil {
		return nil, err
	}
	if record != nil {
		finding.Report(r.t, finding.Finding{
			Subject: "recovery", State: finding.Pending, Text: "the recovery is open, so its guests get no backups",
			Fix: "check them, then run pxrun apply recover_complete",
		})
	}
	lost := slices.DeleteFunc(slices.Sorted(maps.Keys(c.byGuest)), func(id int) bool {
		g, there := r.Guest(id)
		unfinished := notes[id] != nil && halfRestored(g, r.texts[id])
		whole := there && !unfinished
		return whole || r.of(id).Ensure == "absent"
	})
	chosen, refusals := r.candidates(c, lost, notes)
	changes, originals, more := r.restoreAll(c, chosen, record)
	if refusals = slices.Concat(refusals, more, r.unmatched(c, lost, chosen, record)); len(refusals) > 0 {
		return nil, refusals
	}
	if len(changes) == 0 {
		return nil, nil
	}
	if err := cmp.Or(r.oldClusterOff(r.guests.From), stillAlive(r.ctx, r.t, originals, r.Reused)); err != nil {
		return nil, err
	}
	r.spread(changes)
	opening, err := r.planOpening(record, c, lost, chosen)
	return append(opening, changes...), err
}

// candidates are the lost guests that are chosen, and those whose restore has begun.
func (r *recovery) candidates(c *catalog, lost []int, notes map[int]*restoreNote) (chosen []*candidate, refusals module.Refusals) {
	all := iter.Mapper[int, *candidate]{MaxGoroutines: readers}.Map(lost, func(id *int) *candidate {
		one := &candidate{planning: r.of(*id), begun: notes[*id] != nil}
		var found bool
		one.backup, found = one.choose(c, notes[*id])
		mayBeChosen := one.begun || r.chosen(*id, r.pools[*id], func() []string { return r.Tags })
		if !found || !mayBeChosen {
			return nil
		}
		one.kind = guest.Kind(one.backup.Kind)
		one.gate = one.lifecycle.String()
		source, _, _ := r.storage(storageOf(one.backup))
		if refusal := withoutKey(one.backup, source.Values["encryption-key"]); refusal != nil {
			one.err = refusal
			return one
		}
		var text string
		text, one.err = c.config(r.ctx, r.t, one.gate, one.backup)
		archived, _ := guestconf.Archived(one.kind, text)
		one.archived = archived.Guest(*id, "")
		return one
	})
	for _, one := range all {
		switch {
		case one == nil:
		case one.err != nil:
			refusals = append(refusals, r.refusalsOf(one, one.err)...)
		case one.begun || r.chosen(one.ID, r.pools[one.ID], one.tags):
			chosen = append(chosen, one)
		}
	}
	slices.SortFunc(chosen, func(a, b *candidate) int { return guest.StartOrder(a.archived, b.archived) })
	return chosen, refusals
}

// tags are those in the backup and those that the guest's task declares.
func (c *candidate) tags() []string {
	_, declared := c.want.Without("tags")
	return append(strings.Split(declared, ";"), c.archived.Tags...)
}

func (r *recovery) refusalsOf(c *candidate, err error) module.Refusals {
	all, several := errors.AsType[module.Refusals](err)
	if one, ok := errors.AsType[*module.Refusal](err); ok && !several {
		all = module.Refusals{one}
	} else if !several {
		all = module.Refusals{c.refuse(err.Error(), "a backup that can be judged", "run it again")}
	}
	for _, refusal := range all {
		_ = r.skippable(refusal, c.ID) // it returns its argument
	}
	return all
}

// redirectAdvice tells how an argument of a recovery replaces a storage or a bridge; "" outside a recovery.
func (p *planning) redirectAdvice(argument, missing string) string {
	if p.restore == nil || !p.restore.recovery {
		return ""
	}
	return fmt.Sprintf("declare it in the site, or lead it to another one: %s = { %q = \"OTHER\" }", argument, missing)
}

func (r *recovery) restoreAll(c *catalog, chosen []*candidate, record *held.Recovery) (
	changes []module.Change, originals []original, refusals module.Refusals,
) {
	var newest time.Time
	for _, backups := range c.byGuest {
		newest = slices.MaxFunc([]time.Time{newest, storage.Newest(backups)[backups[0].Guest].Time}, time.Time.Compare)
	}
	for _, one := range chosen {
		last := storage.Newest(c.byGuest[one.ID])[one.ID]
		awaited := record != nil && slices.Contains(record.Guests, one.ID)
		backedUpSince := awaited && last.Time.Unix() > record.Newest
		if backedUpSince && !slices.Contains(r.recoveryArgs.Guests, one.ID) {
			refusal := one.refuse("it has got a backup since the recovery began: "+last.Volume, "an original that is off", "switch it off")
			permit.Offer(refusal, permit.List("guests", one.ID).Then(", once you know who made that backup"))
			refusals = append(refusals, refusal)
			continue
		}
		if one.archived.Template {
			one.Template = new(true)
		}
		restored, err := one.foreseeRestore(c, one.backup, one.begun)
		if err != nil {
			refusals = append(refusals, r.refusalsOf(one, err)...)
			continue
		}
		why := r.staysStopped(one, restored, newest.Sub(last.Time))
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

// staysStopped says why a restored guest is not started; "" if it is. A backup does not tell whether its guest ran.
func (r *recovery) staysStopped(c *candidate, restored *restoration, behind time.Duration) stopCause {
	g := restored.guest
	switch {
	case g.Template:
		return stopTemplate
	case r.Start == "none", slices.Contains(r.StayStopped, g.ID), c.State == stateStopped:
		return stopAsked
	case restored.stuck != "":
		c.warnOnce(fmt.Sprintf("%s is restored, but cannot start: %s", g, restored.stuck))
		return stopStuck
	case plannedRestoreOf(c.approved()).StaysStopped == stopStuck:
		return stopStuck // a run keeps to the approved node, and does not ask again who has the device
	case r.Start == "all", r.declared[g.ID] != nil, slices.Contains(r.recoveryArgs.Guests, g.ID):
	case behind > abandonedAfter:
		return stopAbandoned
	case !config.Bool(restored.after.Next["onboot"]) && !g.Startup.Ordered:
		return stopUnused
	}
	g.Status = stateRunning
	c.warnOfMemory(g)
	return ""
}

// stopCause is why a restored guest is not started. Saved plans store and compare these values, so they must stay.
type stopCause string

const (
	stopTemplate  stopCause = "it is a template"
	stopAsked     stopCause = "as asked"
	stopStuck     stopCause = "it cannot start"
	stopAbandoned stopCause = "its backups ended long before the others, so it may have been removed on purpose"
	stopUnused    stopCause = "it has neither a task, nor a start at boot, nor a startup order"
)

// unmatched refuses choices that lead to nothing, and warns of the declared guests that do not come back.
func (r *recovery) unmatched(c *catalog, lost []int, chosen []*candidate, record *held.Recovery) (refusals module.Refusals) {
	if module.Performing(r.t) {
		return nil
	}
	ids := slices.Concat(r.recoveryArgs.Guests, lost, slices.Collect(maps.Keys(r.declared)))
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		p, named := r.of(id), slices.Contains(r.recoveryArgs.Guests, id)
		g, there := r.Guest(id)
		_, found := p.choose(c, nil)
		p.kind = cmp.Or(p.kind, "guest")
		switch recovered := record != nil && slices.Contains(record.Guests, id); {
		case there && named && !recovered:
			r.t.Warn(g.Node, g.String()+" exists, and is never overwritten. To take its backup, destroy it first")
		case there, p.Ensure == "absent", found, slices.Contains(r.Except, id):
		case named:
			refusals = append(refusals, p.refuse(r.how.lacks(c, p.lifecycle), "a backup", "correct the ID or the time"))
		case len(c.byGuest[id]) == 0:
			r.t.Warn("", r.how.lacks(c, p.lifecycle)+": the site creates it again, without its data")
		case r.chosen(id, r.pools[id], func() []string { return r.Tags }):
			r.t.Warn("", r.how.lacks(c, p.lifecycle)+", and does not come back")
		}
	}
	if len(chosen) == 0 && record == nil && len(r.Tags)+len(r.recoveryArgs.Pools) > 0 {
		r.t.Warn("", "no lost guest has one of the tags, or is in one of the pools")
	}
	return refusals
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
	if module.Performing(r.t) {
		return
	}
	for _, place := range slices.Sorted(maps.Keys(r.earlier.restores)) {
		name, node, _ := strings.Cut(place, "@")
		s, _, _ := r.storage(name)
		node = cmp.Or(node, storage.NodesOf(s, r.nodes)[0])
		host := &nodeHost{planning: r.planning, node: r.capacityOf(r.nodes).nodes[node]}
		if free, known := host.free(name); known {
			r.remark("the disks take up to %s of the %s free on %s", guest.FormatBytes(r.earlier.restores[place]), guest.FormatBytes(free), place)
		}
	}
	r.remark("the restores take about %s, if each reads %s a second", humanize.Duration(whole), guest.FormatBytes(restoreRate))
}
