package provision

import (
	"errors"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
)

// planRestores plans the record of the recovery, and then the restores in the order of their starts.
func (r *recovery) planRestores() ([]module.Change, error) {
	c, err := r.catalog(r.how)
	if err != nil {
		return nil, err
	}
	if len(c.byGuest) == 0 {
		return nil, r.noBackups()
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
		r.t.Output().Found(finding.Finding{
			Subject: "recovery", State: finding.Pending, Text: "the recovery is not complete, so its guests are not backed up",
			Fix: "check the guests, then run pxrun apply recover_complete",
		})
	}
	lost := slices.DeleteFunc(slices.Sorted(maps.Keys(c.byGuest)), func(id int) bool {
		g, there := r.Guest(id)
		unfinished := notes[id] != nil && halfRestored(g, r.texts[id])
		whole := there && !unfinished
		return whole || r.of(id).Ensure == "absent"
	})
	r.leaveStranded(lost, notes)
	chosen, refusals := r.candidates(c, slices.DeleteFunc(slices.Clone(lost), r.notRestored), notes)
	lost = slices.DeleteFunc(lost, func(id int) bool { return c.byGuest[id] == nil }) // of other clusters
	changes, originals, more := r.restoreAll(c, chosen, record)
	changes, living, err := r.withoutLiving(chosen, changes, originals)
	if err != nil {
		return nil, err
	}
	refusals = slices.Concat(refusals, more, living, r.unmatched(c, lost, chosen, record))
	if err := r.goOnWithout(refusals, len(changes) > 0 || record != nil); err != nil {
		return nil, err
	}
	amendments, err := r.planAmendments(c, record, len(changes) > 0)
	if err != nil {
		return nil, err
	}
	if len(changes) == 0 {
		guards, err := r.guardAgain(record, c)
		return slices.Concat(amendments, guards), err
	}
	if err := r.oldClusterOff(r.guests.From); err != nil {
		return nil, err
	}
	r.restoreAlone(chosen, changes)
	r.spread(changes)
	opening, err := r.planOpening(record, c, lost, chosen)
	return slices.Concat(amendments, opening, changes), err
}

// refusalsOf makes an error the refusals of one guest.
func (r *recovery) refusalsOf(c *candidate, err error) module.Refusals {
	all, several := errors.AsType[module.Refusals](err)
	if one, ok := errors.AsType[*module.Refusal](err); ok && !several {
		all = module.Refusals{one}
	} else if !several {
		all = module.Refusals{c.refuse(err.Error(), "a backup that can be checked", "run the recovery again")}
	}
	for _, refusal := range all {
		r.refused[refusal] = c
	}
	return all
}
