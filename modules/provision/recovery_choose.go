package provision

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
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
