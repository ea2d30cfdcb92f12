package provision

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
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
	// fallback is its next older backup, if it has one.
	fallback storage.Backup
	// own are the backups under its ID, from its own newest one back.
	own []storage.Backup
	// foreign says that it is another cluster's guest, or a drill's copy. passedOver tells of the other guests under its ID.
	foreign    bool
	passedOver []string
	retired    bool
}

// abandonedAfter is how much older than the newest of all backups that of a guest may be, for it to count as in use.
// After overdueAfter it is enough that it has missed three of its usual backups.
const (
	abandonedAfter = 35 * 24 * time.Hour
	overdueAfter   = 7 * 24 * time.Hour
)

// candidates are the lost guests that are chosen, and those whose restore has begun. It takes the backups that it
// finds to be of other guests out of the catalog.
func (r *recovery) candidates(c *catalog, lost []int, notes map[int]*restoreNote) (chosen []*candidate, refusals module.Refusals) {
	if len(lost) == 0 {
		return nil, nil
	}
	others := askNeighbours(r.ctx, r.t, r.Unasked)
	for _, n := range others.silent() {
		r.warnOnce(fmt.Sprintf("cannot search cluster %s for the original guests: %v", n.name, n.err))
	}
	all := iter.Mapper[int, *candidate]{MaxGoroutines: readers}.Map(lost, func(id *int) *candidate {
		one := &candidate{planning: r.of(*id), begun: notes[*id] != nil}
		if one.begun || r.chosen(*id, r.pools[*id], func() []string { return r.Tags }) {
			one.err = r.examine(c, one, notes[*id], others)
		}
		return one
	})
	for _, one := range all {
		for _, text := range one.passedOver {
			r.warnOnce(text)
		}
		switch {
		case one.foreign:
			delete(c.byGuest, one.ID)
			r.t.Memory().SetbackLog().Remark(one.ID, one.passedOver[0])
		case one.err != nil:
			refusals = append(refusals, r.refusalsOf(one, one.err)...)
		case one.backup.Volume == "":
		case one.begun || r.chosen(one.ID, r.pools[one.ID], one.tags):
			c.byGuest[one.ID] = one.own
			chosen = append(chosen, one)
		}
	}
	slices.SortFunc(chosen, func(a, b *candidate) int { return guest.StartOrder(a.archived, b.archived) })
	return chosen, refusals
}

// examine gives a candidate its backup, if it has one.
func (r *recovery) examine(c *catalog, one *candidate, begun *restoreNote, others neighbours) (err error) {
	if one.kind == "" {
		one.gate = fmt.Sprint("guest ", one.ID)
	}
	one.backup, err = r.backupOf(c, one, begun, others)
	if err != nil || one.backup.Volume == "" {
		return err
	}
	one.kind = guest.Kind(one.backup.Kind)
	one.gate = one.lifecycle.String()
	one.fallback, _ = one.olderBackup(c, one.backup)
	conf, err := one.archivedConfig(c, one.backup)
	if err != nil {
		return err
	}
	one.archived = conf.Guest(one.ID, "")
	if strings.HasPrefix(conf.Next["description"], drillMark) && !r.wanted(one.ID) {
		one.foreign = true
		one.passedOver = []string{one.gate + " is skipped, because it was the temporary copy of a restore drill"}
	}
	one.own = newestFirst(c.byGuest[one.ID])
	for reads := 0; reads < sampleMost && one.isOther(c, one.own[0], conf.Identity(one.ID)); reads++ {
		one.own = one.own[1:] // it ends at the chosen backup
	}
	return nil
}

// backupOf is zero if the guest has none. That of an unfinished restore or of the approved plan stays, if it
// fits the terms.
func (r *recovery) backupOf(c *catalog, one *candidate, begun *restoreNote, others neighbours) (
	none storage.Backup, err error,
) {
	usable, named := one.usable(c), r.namedBackup(one.ID)
	kept := plannedRestoreOf(one.approved()).Backup
	if begun != nil && kept == "" {
		kept = begun.Backup
	}
	if b, found := lists.Find(usable, func(b storage.Backup) bool { return b.Volume == cmp.Or(named, kept) }); found {
		return b, nil
	}
	if named != "" {
		return none, one.refuseNamed(c, named)
	}
	all := one.lineages(c, others)
	own := claimants(all, r.vouched(one.ID))
	switch {
	case len(all) == 0: // none can be read
		b, _ := one.choose(c, nil)
		return b, nil
	case len(own) > 1:
		which := strings.Join(lists.Map(own, lineage.String), "; ")
		return none, one.askWhich(fmt.Sprintf("different guests have backups under the ID %d: %s", one.ID, which), own)
	case len(own) == 0:
		return none, r.leaveToNeighbour(one, all[0])
	}
	for _, l := range all {
		if l.newest.Volume != own[0].newest.Volume {
			one.passedOver = append(one.passedOver,
				fmt.Sprintf("skipping the backups of another guest that once had the ID of %s: %s", own[0].Identity, l))
		}
	}
	among := lists.Filter(usable, func(b storage.Backup) bool { return b.Kind == own[0].newest.Kind })
	b, _ := one.chooseOf(c, own[0].Identity, among, r.Newest)
	return b, nil
}

// leaveToNeighbour passes over another cluster's guest, or refuses it if it is wanted here.
func (r *recovery) leaveToNeighbour(one *candidate, l lineage) error {
	saw := fmt.Sprintf("the backups under the ID %d belong to %s", one.ID, l.twin)
	if r.wanted(one.ID) || one.begun {
		refusal := one.askWhich(saw, []lineage{l})
		refusal.Fix = "exclude the guest and remove its task. Alternatively, shut down the original guest and disable its onboot option"
		return refusal
	}
	one.foreign = true
	one.passedOver = []string{saw + ", and are skipped"}
	return nil
}

// refuseNamed says why the backup that a person has named cannot be taken.
func (p *planning) refuseNamed(c *catalog, volume string) *module.Refusal {
	saw := volume + " is damaged, empty, or for a different guest type"
	switch b, found := lists.Find(c.byGuest[p.ID], func(b storage.Backup) bool { return b.Volume == volume }); {
	case !found:
		saw = fmt.Sprintf("%s is not among the backups of guest %d", volume, p.ID)
	case p.restore.tooLate(b.Time):
		saw = fmt.Sprintf("%s was created at %s, which is after %s", volume, moment(b.Time), moment(p.restore.before))
	}
	refusal := p.refuse(saw, "an intact backup that matches the recovery's settings",
		"specify another backup. To let pxrun choose the backup, omit the \"backups\" argument and list \"backups\" in the \"forget\" argument")
	refusal.Look = fmt.Sprintf("pvesm list %s --vmid %d", storageOf(storage.Backup{Volume: volume}), p.ID)
	return refusal
}

// retired are the chosen guests whose backups had ended by the point in time, while those of others went on.
func (r *recovery) retired(c *catalog, chosen []*candidate, record *held.Recovery) map[int]bool {
	times := func(backups []storage.Backup) (all []int64) {
		for _, b := range newestFirst(backups) {
			if !r.how.tooLate(b.Time) && !b.Undated {
				all = append(all, b.Time.Unix())
			}
		}
		return slices.Compact(all)
	}
	// The others may be of another cluster, whose backups have gone on since this one was lost.
	var newestOfAll, newestOwn int64
	for id, backups := range c.byGuest {
		last := cmp.Or(times(backups)...)
		newestOfAll = max(newestOfAll, last)
		recovered := record != nil && record.Sources[id].Backup != ""
		if recovered || slices.ContainsFunc(chosen, func(one *candidate) bool { return one.ID == id }) {
			newestOwn = max(newestOwn, last)
		}
	}
	all := map[int]bool{}
	for _, one := range chosen {
		own := times(one.own)
		if len(own) == 0 { // a renamed archive is at least that old
			own = []int64{one.backup.Time.Unix()}
		}
		asked := r.Start == "all" || r.wanted(one.ID)
		all[one.ID] = !asked && ended(own, newestOwn, newestOfAll)
	}
	return all
}

// ended judges the times of a guest's backups, the newest first, in seconds.
func ended(times []int64, newestOwn, newestOfAll int64) bool {
	if newestOfAll-times[0] > int64(abandonedAfter.Seconds()) {
		return true
	}
	if len(times) < 3 {
		return false
	}
	usual := max(times[0]-times[1], times[1]-times[2])
	return newestOwn-times[0] > max(3*usual, int64(overdueAfter.Seconds()))
}

// tags are those in the backup and those that the guest's task declares.
func (c *candidate) tags() []string {
	_, declared := c.want.Without("tags")
	return append(strings.Split(declared, ";"), c.archived.Tags...)
}

// staysStopped says why a restored guest is not started; "" if it is. A backup does not tell whether its guest ran.
func (r *recovery) staysStopped(c *candidate, restored *restoration, retired bool) stopCause {
	g := restored.guest
	if retired && !g.Template && config.Bool(restored.after.Next["onboot"]) {
		restored.after.Next["onboot"] = "0"
		c.warnOnce(fmt.Sprintf("%s may have been removed on purpose, so it is restored with onboot disabled", g))
	}
	switch {
	case g.Template:
		return stopTemplate
	case r.Start == "none", slices.Contains(r.StayStopped, g.ID), c.State == stateStopped:
		return stopAsked
	case r.idle(c, restored):
		return stopIdle
	case restored.stuck != "":
		c.warnOnce(fmt.Sprintf("%s is restored, but cannot start: %s", g, restored.stuck))
		r.t.Memory().SetbackLog().Remark(g.ID, string(stopStuck)+": "+restored.stuck)
		return stopStuck
	case plannedRestoreOf(c.approved()).StaysStopped == stopStuck:
		return stopStuck // a run keeps to the approved node, and does not ask again who has the device
	case r.Start == "all", r.wanted(g.ID):
	case retired:
		return stopAbandoned
	case r.usualState(g.ID) == stateRunning:
	case !config.Bool(restored.after.Next["onboot"]) && !g.Startup.Ordered:
		return stopUnused
	}
	g.Status = stateRunning
	c.warnOfMemory(g)
	return ""
}

// stopCause is why a restored guest is not started.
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
	if r.t.Performing() {
		return nil
	}
	ids := slices.Concat(r.recoveryArgs.Guests, lost, slices.Collect(maps.Keys(r.declared)))
	for _, id := range lists.SortedSet(ids) {
		p, named := r.of(id), slices.Contains(r.recoveryArgs.Guests, id)
		g, there := r.Guest(id)
		_, found := p.choose(c, nil)
		p.kind = cmp.Or(p.kind, "guest")
		switch recovered := record != nil && slices.Contains(record.Guests, id); {
		case there && named && !recovered:
			r.t.Warn(g.Node, g.String()+" already exists and is never overwritten. To restore its backup, destroy the guest first")
		case there, p.Ensure == "absent", found, slices.Contains(r.Except, id):
		case named:
			fix := permit.Attribute("restore_before").After("correct the guest ID or ")
			refusals = append(refusals, module.WithFix(p.refuse(r.how.lacks(c, p.lifecycle), "a backup", ""), fix))
		case len(c.byGuest[id]) == 0:
			r.t.Warn("", r.how.lacks(c, p.lifecycle)+": the guest's task creates the guest again, without its data")
		case r.chosen(id, r.pools[id], func() []string { return r.Tags }):
			r.t.Warn("", r.how.lacks(c, p.lifecycle)+", and is not restored")
			r.t.Memory().SetbackLog().Remark(id, r.how.lacks(c, p.lifecycle))
		}
	}
	r.nameLeftOut(c, lost, chosen)
	if len(chosen) == 0 && record == nil && len(r.Tags)+len(r.recoveryArgs.Pools) > 0 {
		r.t.Warn("", "no lost guest matches the specified tags or pools")
	}
	return refusals
}

// nameLeftOut warns of named backups without a guest, and of the lost guests that a kept choice leaves out.
func (r *recovery) nameLeftOut(c *catalog, lost []int, chosen []*candidate) {
	for _, key := range slices.Sorted(maps.Keys(r.Backups)) {
		if id, _ := strconv.Atoi(key); len(c.byGuest[id]) == 0 {
			r.warnOnce(fmt.Sprintf("%s is specified for guest %d, which has no backup", r.Backups[key], id))
		}
	}
	left := lists.Filter(lost, func(id int) bool {
		taken := slices.ContainsFunc(chosen, func(one *candidate) bool { return one.ID == id })
		return !taken && !r.chosen(id, r.pools[id], func() []string { return nil })
	})
	if !r.inherits || len(left) == 0 {
		return
	}
	set := r.terms.fields()
	choice := lists.Filter([]string{"guests", "tags", "pools", "except"}, func(name string) bool {
		return set[name] != nil
	})
	r.warnOnce(fmt.Sprintf("the guest selection excludes %s. To recover all guests, pass %s",
		strings.Join(lists.Map(left, strconv.Itoa), ", "), forgetArgument(choice...)))
}
