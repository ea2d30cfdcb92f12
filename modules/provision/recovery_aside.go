package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/sourcegraph/conc/iter"
)

// tryAgain is the fix of a problem that only its own words explain.
const tryAgain = "fix the cause, then run the recovery again"

// setAside lets the run go on without a guest. It reports false in a run that stops at a failure.
func (p *planning) setAside(g guest.Guest, why *module.Refusal) bool {
	ledger := p.t.Memory().SetbackLog()
	if ledger != nil && ledger.Guest(g.ID) == nil {
		p.noteAside(g, why)
		p.t.Warn("", fmt.Sprintf("%s is skipped: %s; %s", g, why.Saw, cmp.Or(why.Fix, tryAgain)))
	}
	return ledger != nil
}

func (p *planning) noteAside(g guest.Guest, why *module.Refusal) {
	if ledger := p.t.Memory().SetbackLog(); ledger != nil {
		ledger.Add(module.Setback{Subject: g.String(), Why: why.Saw, Guest: g.ID, Refusal: new(*why)})
	}
}

// isAside reports whether the run goes on without a guest.
func (p *planning) isAside(id int) bool { return p.t.Memory().SetbackLog().Guest(id) != nil }

// notRestored reports whether the run leaves a guest's restore out. The plan may have set only its start aside.
func (r *recovery) notRestored(id int) bool { return r.isAside(id) && r.of(id).approved() == nil }

// leaveStranded sets aside the guests whose restore has begun on a node that is down. It may still run there, and the
// others must not wait for it.
func (r *recovery) leaveStranded(lost []int, notes map[int]*restoreNote) {
	for _, id := range lost {
		begun := notes[id]
		if begun == nil {
			continue
		}
		if r.offline(begun.Node) || r.t.Memory().SetbackLog().SkipsNode(begun.Node) {
			r.setAside(guest.Guest{ID: id, Kind: "guest"}, r.refuse(
				"its restore was started on "+begun.Node+", which is down", "a reachable node",
				"bring that node back, then run the recovery again"))
		}
	}
}

// alone lets the run go on if a guest's change fails. other is a way on, besides trying again.
func (r *recovery) alone(c *module.Change, g guest.Guest, what string, other permit.Permission) {
	ledger, apply := r.t.Memory().SetbackLog(), c.Apply
	if ledger == nil {
		return
	}
	c.Independent = true
	c.Apply = func(ctx context.Context, t module.Target) error {
		err := apply(ctx, t)
		if err == nil {
			return nil
		}
		why, refused := errors.AsType[*module.Refusal](err)
		if !refused {
			saw := what + " failed: " + causeIn(err.Error())
			why = module.WithOverride(&module.Refusal{Saw: saw, Fix: tryAgain}, other)
		}
		ledger.Add(module.Setback{Subject: g.String(), Why: why.Saw, Failed: true, Guest: g.ID, Refusal: why})
		return err
	}
}

// loggedFailure finds the first line of a task's log that tells of a failure.
var loggedFailure = lazy.Compile(`(?i)command '.*; log: (?:.*?; )??([^;]*(?:failed|error)[^;]*)`)

// causeIn shortens an error for the table. The run's own output has all of it.
func causeIn(text string) string {
	if found := loggedFailure.FindStringSubmatch(text); found != nil {
		text = found[1]
	}
	first, _, _ := strings.Cut(text, "\n")
	return first
}

// noteLife tells the run whether guests run on the cluster already, so that going on could do harm.
func (r *recovery) noteLife() {
	ledger := r.t.Memory().SetbackLog()
	if ledger == nil {
		return
	}
	w, err := readGuests(r.ctx, r.t)
	mayRun := func(g guest.Guest) bool { return g.Status != stateStopped && !g.Template && !g.Unfinished }
	ledger.NoGuestRunsYet.Store(err != nil || !slices.ContainsFunc(w.Guests, mayRun)) // fresh nodes are no cluster yet
}

// asGuest is the guest as far as it is known.
func (c *candidate) asGuest() guest.Guest {
	return guest.Guest{ID: c.ID, Kind: cmp.Or(c.kind, "guest"), Name: cmp.Or(c.name, c.archived.Name)}
}

// older is the argument that takes the guest's next older backup, if it has one that its storage's key opens.
func (c *candidate) older() (none permit.Permission) {
	b := c.fallback
	if source, _, _ := c.storage(storageOf(b)); b.Volume == "" || !b.OpensWith(source.Values["encryption-key"]) {
		return none
	}
	return permit.Map("backups", strconv.Itoa(c.ID), b.Volume).Then(", to use the older backup from " + moment(b.Time))
}

// withoutLiving takes out the restores of the guests whose originals give a sign of life, and refuses those.
func (r *recovery) withoutLiving(chosen []*candidate, changes []module.Change, originals []original) (
	rest []module.Change, refusals module.Refusals, err error,
) {
	err = stillAlive(r.ctx, r.t, originals, r.Reused)
	if err == nil || r.t.Memory().SetbackLog() == nil {
		return changes, nil, err
	}
	each := iter.Mapper[original, error]{MaxGoroutines: readers}.Map(originals, func(o *original) error {
		return stillAlive(r.ctx, r.t, []original{*o}, r.Reused)
	})
	for _, one := range chosen {
		if i := slices.IndexFunc(originals, func(o original) bool { return o.guest == one.ID }); i >= 0 && each[i] != nil {
			refusals = append(refusals, r.refusalsOf(one, each[i])...)
			changes = slices.DeleteFunc(changes, func(c module.Change) bool { return c.ID == guestID(one.ID) })
		}
	}
	if len(refusals) == 0 { // it is not known whose sign that was
		return nil, nil, err
	}
	return changes, refusals, nil
}

// goOnWithout sets the guests of some refusals aside. It returns the refusals instead if one concerns all guests, or if
// there is nothing to go on with.
func (r *recovery) goOnWithout(refusals module.Refusals, worthwhile bool) error {
	for _, refusal := range refusals {
		one := r.refused[refusal]
		if one == nil || refusal.Override != "" {
			continue
		}
		if one.err != nil { // its backup cannot be read
			module.Offer(refusal, one.older())
		}
		_ = r.skippable(refusal, one.ID) // it returns its argument
	}
	ofAll := slices.ContainsFunc(refusals, func(refusal *module.Refusal) bool { return r.refused[refusal] == nil })
	stops := ofAll || !worthwhile || r.t.Memory().SetbackLog() == nil
	if stops && len(refusals) > 0 {
		for _, refusal := range refusals { // for the table; the plan shows them by itself
			if one := r.refused[refusal]; one != nil {
				r.noteAside(one.asGuest(), refusal)
			}
		}
		return refusals
	}
	for _, refusal := range refusals {
		r.setAside(r.refused[refusal].asGuest(), refusal)
	}
	return nil
}

// restoreAlone makes the restores independent of each other, and notes for the table why guests stay stopped.
func (r *recovery) restoreAlone(chosen []*candidate, changes []module.Change) {
	for _, one := range chosen {
		if i := slices.IndexFunc(changes, func(c module.Change) bool { return c.ID == guestID(one.ID) }); i >= 0 {
			r.alone(&changes[i], one.asGuest(), "its restore", one.older())
			if why := plannedRestoreOf(&changes[i]).StaysStopped; why != stopStuck { // that has a remark with its cause
				r.t.Memory().SetbackLog().Remark(one.ID, string(why))
			}
		}
	}
}

// answering are the sources whose backups can be listed, if the run can go on without the others.
func (p *planning) answering(sources []backupSource) (alive []backupSource) {
	ledger := p.t.Memory().SetbackLog()
	if ledger == nil {
		return sources
	}
	sources = slices.DeleteFunc(sources, func(source backupSource) bool {
		dead := func(s module.Setback) bool { return s.Storage == source.storage && s.Host == source.nodes[0] }
		return ledger.Find(dead) != nil
	})
	var found atomic.Int64
	errs := iter.Mapper[backupSource, error]{MaxGoroutines: readers}.Map(sources, func(s *backupSource) error {
		list, err := s.list(p.ctx, p.t)
		found.Add(int64(len(list)))
		return err
	})
	if found.Load() == 0 {
		return sources
	}
	for i, s := range sources {
		if errs[i] == nil {
			alive = append(alive, s)
			continue
		}
		why := errs[i].Error()
		ledger.Add(module.Setback{
			Subject: "storage " + s.storage, Storage: s.storage, Host: s.nodes[0], Why: why, Failed: true,
		})
		p.t.Warn("", why+". The guests are restored from the other storages, whose backups may be older")
	}
	return alive
}

// backupStorageTask is the arguments of a task that declares a storage.
type backupStorageTask interface{ MayHoldBackups() bool }

// hidesBackups reports whether a guest may have backups that the run cannot see because of a setback.
func hidesBackups(s module.Setback) bool {
	task, is := s.Args.(backupStorageTask)
	return s.Storage != "" || (is && task.MayHoldBackups())
}

// awaitsBackup reports whether a missing guest is left out, since a blank one might take the place of its backup.
func (p *planning) awaitsBackup() bool {
	ledger := p.t.Memory().SetbackLog()
	if ledger == nil || !depends.InRecovery(p.t) {
		return false
	}
	if unseen := ledger.Find(hidesBackups); unseen != nil {
		p.setAside(guest.Guest{ID: p.ID, Kind: p.kind, Name: p.name}, p.refuse(
			"no backup was found, but "+unseen.Subject+" was skipped", "a search of all backup storages",
			"repair that storage, or remove it from the site and the cluster"))
	}
	if p.isAside(p.ID) {
		return true
	}
	if p.restore == nil {
		ledger.Remark(p.ID, "it has no backup, so its data is lost")
	}
	return false
}
