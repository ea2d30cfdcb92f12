package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/salvage"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Close implements salvage.FinalReporter. The table is read from the cluster, so it also has what earlier runs have done.
func (a *recoveryArgs) Close(ctx context.Context, t module.Target) *salvage.Report {
	if a.Step != "restore" {
		return nil
	}
	report, err := onCluster(ctx, t, *a, (*recovery).table)
	if refusal, refused := errors.AsType[*module.Refusal](err); refused {
		err = &module.Refusal{Host: refusal.Host, Gate: refusal.Gate, Saw: refusal.Saw} // the table has no room for the advice
	}
	if err != nil {
		return &salvage.Report{Unread: strings.Join(strings.Fields(err.Error()), " ")}
	}
	return report
}

func (r *recovery) table() (*salvage.Report, error) {
	record, err := r.readRecord()
	if err != nil {
		return nil, err
	}
	ledger, report := r.t.Memory().SetbackLog(), &salvage.Report{}
	var ids []int
	if record != nil {
		ids = slices.Clone(record.Guests)
	}
	for _, s := range ledger.All() {
		if s.Refusal != nil {
			ids = append(ids, s.Guest)
		}
	}
	for id, l := range r.declared {
		_, there := r.Guest(id)
		if l.Ensure != "absent" && (!there || ledger.RemarkOn(id) != "") {
			ids = append(ids, id)
		}
	}
	for _, id := range lists.SortedSet(ids) {
		row := r.row(id)
		if row.State == salvage.Stopped && record != nil && record.Sources[id].Retired {
			row.Why = cmp.Or(row.Why, "its last backup is much older than those of other guests, so it may have been removed on purpose")
		}
		report.Guests = append(report.Guests, row)
	}
	slices.SortStableFunc(report.Guests, func(a, b salvage.Guest) int {
		return slices.Index(salvage.States, a.State) - slices.Index(salvage.States, b.State)
	})
	survivors := slices.ContainsFunc(r.guests.Guests, func(g guest.Guest) bool { return !slices.Contains(ids, g.ID) })
	report.ByHand = r.chores(record != nil && !survivors)
	if record != nil {
		report.ByHand = append(report.ByHand, salvage.Way{
			Text:    "check the guests. They are not backed up until you run",
			Command: "pxrun apply recover_complete",
		})
	}
	return report, nil
}

func (r *recovery) row(id int) salvage.Guest {
	ledger := r.t.Memory().SetbackLog()
	row := salvage.Guest{ID: id, Name: fmt.Sprint("guest ", id), State: salvage.Missing, Why: ledger.RemarkOn(id)}
	if l := r.declared[id]; l != nil {
		row.Name = l.String()
	}
	if s := ledger.Guest(id); s != nil {
		row.Name, row.Why, row.Refusal = s.Subject, s.Why, new(*s.Refusal)
		row.Refusal.Fix = cmp.Or(row.Refusal.Fix, tryAgain)
	}
	g, there := r.Guest(id)
	if !there || stubForm.MatchString(r.texts[id]) {
		if row.Refusal == nil {
			row.Refusal = r.whyMissing(id)
			row.Why = row.Refusal.Saw
		}
		return row
	}
	node, now := r.nodeOf(g)
	row.Name, row.Node, row.State = g.String(), g.Node, salvage.Stopped
	if now.Running() {
		row.State = salvage.Running
	}
	switch {
	case node.Err != nil:
		row.State, row.Why = salvage.Unknown, "its node is unreachable"
		row.Refusal = &module.Refusal{Fix: "bring " + g.Node + " back, then run the recovery again"}
	case row.Refusal != nil:
	case g.Unfinished:
		row.Why, row.Refusal = "the run stopped before this guest was started", &module.Refusal{Fix: tryAgain}
	case g.Template:
		row.Why = string(stopTemplate)
	case !now.Running():
		row.Next = []salvage.Way{{Text: r.beforeStart(g), Command: fmt.Sprint(g.Kind.Tool(), " start ", id), Node: g.Node}}
	}
	return row
}

// beforeStart says what a person must see to before starting a guest that is restored and stopped.
func (r *recovery) beforeStart(g guest.Guest) string {
	stopped := arrival{blueprint: blueprint{g, guestconf.Parse(g.Kind, r.texts[g.ID])}}
	if taken := r.addressTaken(stopped, r.addressesInUse()); taken.Saw != "" {
		return taken.Saw + ". If the guest should run, give it another address. Then"
	}
	p := r.of(g.ID)
	p.kind = g.Kind
	if refusal, stuck := errors.AsType[*module.Refusal](p.admitStart(g)); stuck {
		return refusal.Saw + ". Provide the missing resource, or remove it from the guest's config. Then"
	}
	if len(g.Devices) > 0 {
		return "make sure that the guest's node has the right device for " + strings.Join(g.Devices, ", ") + ". Then"
	}
	return "if the guest should run"
}

// whyMissing explains a guest that is missing although no restore of this run has failed for it.
func (r *recovery) whyMissing(id int) *module.Refusal {
	if why := r.onlyLater(id); why != nil {
		return why
	}
	if !r.chosen(id, r.pools[id], func() []string { return nil }) {
		return module.WithOverride(&module.Refusal{Saw: "it is not selected"}, r.choosing(id))
	}
	why := &module.Refusal{Saw: "it was not restored", Fix: "fix the problems above, then run the recovery again"}
	if remark := r.t.Memory().SetbackLog().RemarkOn(id); remark != "" {
		why.Saw += "; " + remark
	}
	return why
}

// onlyLater explains a guest whose backups are all from after the point in time. Another run would change nothing.
func (r *recovery) onlyLater(id int) *module.Refusal {
	how := r.of(id).restore
	if how.before.IsZero() {
		return nil
	}
	c, err := r.catalog(r.how)
	inTime := func(b storage.Backup) bool { return !how.tooLate(b.Time) }
	if err != nil || len(c.byGuest[id]) == 0 || slices.ContainsFunc(c.byGuest[id], inTime) {
		return nil //nolint:nilerr // the table then gives its general reason
	}
	return &module.Refusal{
		Saw: "all its backups are from after " + moment(how.before),
		Fix: "if you trust one of these backups, restore it manually. " +
			"Otherwise, keep the guest out of the site until you have run recover_complete. Then run",
	}
}

// chores are what the objects lack that this run has created, or all of the site if the whole cluster was rebuilt.
func (r *recovery) chores(rebuilt bool) (ways []salvage.Way) {
	ledger, node := r.t.Memory().SetbackLog(), r.guests.From
	objects := ledger.Created()
	if rebuilt {
		for _, object := range depends.Declared[module.NeedsManualStep](r.t) {
			objects = append(objects, object)
		}
	}
	for _, object := range objects {
		chore := object.Chore()
		leftOut := ledger.Find(func(s module.Setback) bool { return slices.Contains(s.Makes, chore.Object) }) != nil
		if chore.Text == "" || leftOut {
			continue
		}
		if chore.Done != nil {
			if _, err := runOn(r.ctx, r.t, node, transport.Command{Argv: chore.Done, Timeout: questionWait}); err == nil {
				continue
			}
		}
		ways = lists.AppendNew(ways, salvage.Way{Text: chore.Text, Command: chore.Command, Node: node})
	}
	if rebuilt {
		ways = append(ways, salvage.Way{
			Text: "if you reinstalled the nodes, they have new certificates and host keys, and no two-factor authentication entries. " +
				"In that case, register the second factors again, and update clients that pin a fingerprint",
		})
	}
	return ways
}
