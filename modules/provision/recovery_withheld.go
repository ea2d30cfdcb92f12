package provision

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// withhold reports why a restored guest must not start. The guest stays marked, so that no boot, task or HA starts it.
func (r *recovery) withhold(g guest.Guest, w module.Diagnosis) {
	if !r.setAside(g, module.WithOverride(r.refuse(w.Saw, "a guest that belongs in this recovery", w.Fix), w.Override)) {
		r.warnOnce(fmt.Sprintf("%s is skipped: %s; %s", g, w.Saw, w.Fix))
	}
}

// restraint is what keeps a guest from running. The zero value is nothing.
type restraint int

const (
	keepsMark restraint = iota + 1
	losesOnboot
)

// arrival is a restored guest that is not finished.
type arrival struct {
	blueprint
	mark   restoreMark
	source held.Source
	starts bool
}

// withheld judges the guests with the mark of a recovery, and warns of those that must not start.
func (r *recovery) withheld(marked map[int]blueprint) (map[int]restraint, error) {
	arrivals, err := r.arrivals(marked)
	if err != nil || len(arrivals) == 0 {
		return nil, err
	}
	others := askNeighbours(r.ctx, r.t, r.Unasked)
	users := r.addressesInUse()
	all := map[int]restraint{}
	for _, a := range arrivals {
		w := cmp.Or(r.misfit(a.Guest, a.source), r.unchosen(a.Guest))
		mayRun := (a.starts || a.mark.onboot) && !a.Template
		var clash module.Diagnosis
		if mayRun {
			w = cmp.Or(w, r.foreign(a, others))
			clash = cmp.Or(r.addressTaken(a, users), r.lacksData(a.Guest, a.source))
		}
		if a.starts || r.declared[a.ID] != nil { // its task may turn onboot on again
			w = cmp.Or(w, clash)
		}
		switch {
		case w.Saw != "":
			all[a.ID] = keepsMark
			r.withhold(a.Guest, w)
		case clash.Saw != "":
			all[a.ID] = losesOnboot
			r.warnOnce(fmt.Sprintf("%s is restored with onboot disabled: %s", a.Guest, clash.Saw))
		case mayRun:
			if !a.starts {
				r.warnOnce(fmt.Sprintf("%s is stopped now, but will start when its node boots. To prevent that start: "+
					"%s set %d --onboot 0", a.Guest, a.Kind.Tool(), a.ID))
			}
			for _, e := range a.config.Endpoints() {
				users[e] = a.Guest
			}
		}
	}
	return all, nil
}

// arrivals are in the order of their right to an address.
func (r *recovery) arrivals(marked map[int]blueprint) (all []arrival, err error) {
	record, planned := forecast.Last[held.Recovery](forecast.About(r.t, held.RecoveryChange))
	if !planned {
		stored, err := r.readRecord()
		if err != nil {
			return nil, err
		}
		record = *cmp.Or(stored, &record)
	}
	for id, b := range marked {
		mark, _ := restoreMarkOf(b.config, id)
		if !mark.recovery {
			continue
		}
		if edited, ok := r.earlier.blueprints[id]; ok {
			b = edited
		}
		starts := mark.start && r.Start != "none" && !slices.Contains(r.StayStopped, id)
		all = append(all, arrival{b, mark, r.sourceOf(id, mark.backup, record), starts})
	}
	slices.SortFunc(all, func(a, b arrival) int {
		return cmp.Or(
			trueFirst(a.starts, b.starts),
			trueFirst(r.wanted(a.ID), r.wanted(b.ID)),
			trueFirst(r.vouched(a.ID), r.vouched(b.ID)),
			cmp.Compare(b.source.Time, a.source.Time),
			a.ID-b.ID,
		)
	})
	return all, nil
}

// sourceOf dates a backup. The time is 0 if it is not known.
func (r *recovery) sourceOf(id int, volume string, record held.Recovery) held.Source {
	if known := record.Sources[id]; known.Backup == volume {
		return known
	}
	source := held.Source{Backup: volume}
	if c, err := r.catalog(r.how); err == nil {
		if b, found := lists.Find(c.byGuest[id], func(b storage.Backup) bool { return b.Volume == volume }); found {
			source.Time = b.Time.Unix()
		}
	}
	return source
}

// misfit judges the backup that a guest came from by the terms.
func (r *recovery) misfit(g guest.Guest, from held.Source) module.Diagnosis {
	how, at := r.of(g.ID).restore, time.Unix(from.Time, 0)
	var why string
	keep := permit.Map("backups", strconv.Itoa(g.ID), from.Backup).Then(", if you trust that backup")
	switch named := r.namedBackup(g.ID); {
	case how.tooLate(at):
		why = fmt.Sprintf("it was restored from a backup created at %s, which is after %s", moment(at), moment(how.before))
		keep = permit.Set("restore_before", moment(at)).Then(", but only if you trust the backups of all guests up to that time")
	case named == from.Backup:
		return module.Diagnosis{}
	case named != "":
		why = fmt.Sprintf("it was restored from %s instead of %s", from.Backup, named)
	case from.Time == 0 && !how.before.IsZero():
		why = fmt.Sprintf("it was restored from %s, which may be newer than %s", from.Backup, moment(how.before))
	default:
		return module.Diagnosis{}
	}
	return module.Diagnosis{Saw: why, Fix: destroyAdvice(g) + ", then run the recovery again", Override: keep}
}

// lacksData is missingData for a recovery, whose arguments can start all guests.
func (r *recovery) lacksData(g guest.Guest, from held.Source) (w module.Diagnosis) {
	if r.Start == "all" || r.t.Situation().Rehearsal { // A rehearsal goes on, so that it can list all losses.
		return w
	}
	if w = r.missingData(g, from.Lacks); w.Saw != "" {
		w.Override = permit.Set("start", "all").Then(", to start the guests without that data")
	}
	return w
}

// destroyAdvice spares the volumes that no backup holds. A restore adds those that have survived to the config as
// unused, and Proxmox VE deletes such a volume both with its guest and when asked to remove the line.
func destroyAdvice(g guest.Guest) string {
	var spared []string
	for _, v := range g.Volumes {
		if v.Unused || v.NotBackedUp {
			spared = append(spared, "-e '/^"+v.Key+":/d'")
		}
	}
	line := fmt.Sprintf("%[1]s stop %[2]d; %[1]s set %[2]d --protection 0; ", g.Kind.Tool(), g.ID)
	what := "the guest"
	if len(spared) > 0 {
		folder := map[guest.Kind]string{guest.VM: "qemu-server", guest.CT: "lxc"}[g.Kind]
		line += fmt.Sprintf("sed -i %s /etc/pve/%s/%d.conf && ", strings.Join(spared, " "), folder, g.ID)
		what = "the guest, except for volumes that have no backup,"
	}
	line += fmt.Sprint(g.Kind.Tool(), " destroy ", g.ID)
	if g.Managed.State != "" {
		line = "ha-manager remove " + g.SID() + "; " + line
	}
	return fmt.Sprintf("destroy %s on %s (%s)", what, g.Node, line)
}

func (r *recovery) stillChosen(g guest.Guest) bool {
	return r.chosen(g.ID, r.pools[g.ID], (&candidate{planning: r.of(g.ID), archived: g}).tags)
}

func (r *recovery) unchosen(g guest.Guest) module.Diagnosis {
	if r.stillChosen(g) {
		return module.Diagnosis{}
	}
	return module.Diagnosis{Saw: "it is no longer selected", Fix: destroyAdvice(g), Override: r.choosing(g.ID)}
}

// choosing are the arguments that choose a guest, and change nothing for the others.
func (r *recovery) choosing(id int) permit.Permission {
	var parts []permit.Permission
	switch {
	case r.terms.chooses():
		parts = append(parts, permit.List("guests", lists.AppendNew(slices.Clone(r.terms.Guests), id)...))
	case len(r.Except) == 1:
		parts = append(parts, permit.List("forget", "except"))
	default:
		parts = append(parts, permit.List("forget", strconv.Itoa(id)))
	}
	if len(r.terms.Tags) > 0 {
		parts = append(parts, permit.List("guest_tags", r.terms.Tags...))
	}
	if len(r.terms.Pools) > 0 {
		parts = append(parts, permit.List("pools", r.terms.Pools...))
	}
	if slices.Contains(r.Except, id) {
		parts = append(parts, permit.List[int]("except")) // the others are kept
	}
	return permit.Join(" and ", parts...).Then(", to select the guest")
}

// foreign withholds a guest that another cluster has, or may have.
func (r *recovery) foreign(a arrival, others neighbours) module.Diagnosis {
	if t, _ := others.twinOf(a.config.Identity(a.ID)); t.active {
		return module.Diagnosis{
			Saw: "it is a copy of " + t.String(),
			Fix: destroyAdvice(a.Guest) + "; or shut down the original guest and disable its onboot option",
		}
	}
	silent := others.silent()
	if len(silent) == 0 || r.vouched(a.ID) {
		return module.Diagnosis{}
	}
	names := slices.Concat(r.Unasked, lists.Map(silent, func(n neighbour) string { return n.name }))
	return module.Diagnosis{
		Saw:      fmt.Sprintf("the site does not declare the guest, and pxrun cannot check whether the original is in cluster %s", silent[0].name),
		Fix:      "run the recovery again when that cluster is reachable",
		Override: permit.List("unasked_clusters", names...).Then(", if none of the restored guests belongs to that cluster"),
	}
}

// addressesInUse are those of the cluster's guests that run, or start by themselves.
func (r *recovery) addressesInUse() map[guestconf.Endpoint]guest.Guest {
	users := map[guestconf.Endpoint]guest.Guest{}
	running := r.capacityOf(r.nodes).running
	for _, g := range r.guests.Guests {
		active := running[g.ID] || startsByItself(g)
		if !active || g.Template {
			continue
		}
		for _, e := range guestconf.Parse(g.Kind, r.texts[g.ID]).Endpoints() {
			users[e] = g
		}
	}
	return users
}

func (r *recovery) addressTaken(a arrival, users map[guestconf.Endpoint]guest.Guest) (w module.Diagnosis) {
	for _, e := range a.config.Endpoints() {
		if user, taken := users[e]; taken && user.ID != a.ID {
			w.Saw = fmt.Sprintf("%s already uses the address %s", user, e.Address)
			w.Fix = "give one of the two guests another address, or disconnect one guest from the network"
			if r.declared[a.ID] == nil {
				w.Override = permit.List("stay_stopped", a.ID).Then(", to keep the guest stopped even when its node boots")
			}
			break
		}
	}
	return w
}

// planAmendments keeps the terms, and holds them against the guests that exist. restores says that some are lost.
func (r *recovery) planAmendments(c *catalog, record *held.Recovery, restores bool) (
	changes []module.Change, err error,
) {
	r.showTerms()
	if err := r.nameUntouched(c, record, restores); err != nil {
		return nil, err
	}
	underWay := restores || record != nil || r.kept.Serial > 0
	if underWay && !r.unapproved(termsChange) {
		changes = r.planTerms()
	}
	if record == nil {
		return changes, nil
	}
	for _, id := range slices.Sorted(maps.Keys(record.Sources)) {
		g, there := r.Guest(id)
		if !there || g.Unfinished || creationLock(g) {
			continue
		}
		if w := r.misfit(g, record.Sources[id]); w.Saw != "" {
			changes = append(changes, r.recalling(g, record.Sources[id], w))
		} else if !r.stillChosen(g) {
			r.warnOnce(g.String() + " is no longer selected, but has already been recovered. pxrun does not change this guest")
		}
	}
	return changes, nil
}

// nameUntouched tells which chosen guests the point in time does not reach. It refuses a run that reaches none.
func (r *recovery) nameUntouched(c *catalog, record *held.Recovery, restores bool) error {
	untouched := lists.Filter(r.guests.Guests, func(g guest.Guest) bool {
		recovered := record != nil && record.Sources[g.ID].Backup != ""
		meant := !r.how.before.IsZero() || r.namedBackup(g.ID) != ""
		return meant && !recovered && !g.Unfinished && len(c.byGuest[g.ID]) > 0 && r.stillChosen(g)
	})
	if len(untouched) == 0 || r.t.Performing() {
		return nil
	}
	saw := "these guests already exist, so they are not restored from an earlier backup: " +
		strings.Join(lists.Map(untouched, guest.Guest.String), ", ")
	const fix = "destroy the guests that you want to restore, then run the recovery again"
	if record == nil && !restores {
		return r.refuse(saw, "a guest that does not exist, because pxrun never overwrites a guest", fix)
	}
	r.warnOnce(saw + ". Next: " + fix)
	return nil
}

// recalling gives a finished guest its mark again. Whether to stop one that runs is for a person to decide.
func (r *recovery) recalling(g guest.Guest, from held.Source, w module.Diagnosis) module.Change {
	if _, d := r.nodeOf(g); d.Running() {
		w.Saw += ", and it is still running"
	}
	r.withhold(g, w)
	summary := fmt.Sprintf("keep %s from starting, even when its node boots", g)
	underHA := g.Managed.State == "started"
	if underHA {
		summary += ", and set its HA state to ignored"
	}
	return module.Change{
		ID: guestID(g.ID) + "/withhold", Host: g.Node, Action: module.Run,
		Summary: summary,
		Apply: r.of(g.ID).withGuest(func(ctx context.Context, t module.Target, now observed) error {
			if underHA {
				ignore := transport.Command{Argv: []string{"ha-manager", "set", g.SID(), "--state", "ignored"}}
				if _, err := members.Run(ctx, t, now.Node, "ha-manager set", ignore); err != nil {
					return err
				}
			}
			mark := restoreMark{backup: from.Backup, recovery: true, start: now.Running(), onboot: now.OnBoot}
			description, _ := cutMark(now.config(), g.ID)
			params := url.Values{"onboot": {"0"}, "description": {withMark(description, g.ID) + mark.String()}}
			return members.Call(ctx, t, now.Node, guestCall(http.MethodPut, now.Guest, params, "config"), nil)
		}),
	}
}

// namedBackup is the volume that a person has named for a guest; "" if there is none.
func (a recoveryArgs) namedBackup(id int) string { return a.Backups[strconv.Itoa(id)] }

// wanted reports whether a guest has a task, or a person has chosen it by its ID.
func (r *recovery) wanted(id int) bool {
	return r.declared[id] != nil || slices.Contains(r.recoveryArgs.Guests, id)
}
