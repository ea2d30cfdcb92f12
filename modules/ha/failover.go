package ha

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

var failoverProbe = frame.Command(2*frame.GuestSeconds*time.Second, append(guest.FailoverReads(),
	pve.StorageFile.Read("storages"),
	frame.Read{
		Name: "guest_hardware", Seconds: frame.GuestSeconds, Pmxcfs: true,
		Command: "sh -c " + shellescape.Quote(guest.HardwareScript+"; [ $? -le 2 ]"),
	},
)...)

// failoverReads are the reads of warnOfFailover.
func failoverReads(t module.Target) []transport.Command {
	if t.Performing() {
		return nil
	}
	return []transport.Command{failoverProbe}
}

// failoverProbes adds the read of warnOfFailover to the probes, for each node: any of them may be the one that acts.
func failoverProbes(t module.Target) []module.Probe {
	list := probes(t)
	if len(list) == 0 || t.Performing() {
		return list
	}
	return append(list, members.ProbesOn(t.Cluster().Nodes, failoverProbe)...)
}

// warnOfFailover names what will keep HA from restarting some guests elsewhere, after the task's changes. It refuses
// nothing: HA also restarts a crashed guest on its own node, and some sites want only that.
func (w *world) warnOfFailover(ctx context.Context, t module.Target, sids []string, changes []module.Change) {
	if len(sids) == 0 || t.Performing() {
		return
	}
	w.warnOfServices(t)
	failover, err := w.readFailover(ctx, t)
	if err != nil {
		t.Warn("", "cannot check whether the HA guests can start on other nodes: "+err.Error())
		return
	}
	failover.Planned = w.earlier.Added
	projectStorage(failover, forecast.Of(t))
	resources := lists.Filter(w.Resources, func(r ha.Resource) bool { return slices.Contains(sids, r.SID) })
	for c := range forecast.Own(0, changes...).All() {
		w.projectMoves(c)
	}
	if len(failover.Gaps(w.State, w.nodes, resources)) == 0 { // spares the evaluation of other tasks
		return
	}
	failover.Jobs = append(failover.Jobs, declaredJobs(t, failover.Jobs)...)
	for _, gap := range failover.Gaps(w.State, w.nodes, resources) {
		fix := gap.Fix
		if forecast.Of(t).May(forecast.Moves) {
			fix += ", unless an earlier task does that"
		}
		t.Warn("", gap.String()+"; "+fix)
	}
}

func (w *world) readFailover(ctx context.Context, t module.Target) (*guest.Failover, error) {
	conn, err := t.Conn(ctx, w.actor)
	if err != nil {
		return nil, err
	}
	answers, err := frame.Ask(ctx, cmp.Or(w.fetched, conn), failoverProbe)
	if err != nil {
		return nil, err
	}
	if why := answers.Missing("storages", "replication", "mappings", "guest_hardware"); why != "" {
		return nil, errors.New(why)
	}
	return guest.ParseFailover(answers, answers.Text("storages"), string(answers.Text("guest_hardware"))), nil
}

// projectStorage applies what earlier tasks do to storages and resource mappings.
func projectStorage(f *guest.Failover, earlier forecast.Earlier) {
	for _, s := range forecast.Each[forecast.Storage](earlier) {
		i := slices.IndexFunc(f.Storages, func(have config.Section) bool { return have.ID == s.ID })
		if i < 0 {
			f.Storages = append(f.Storages, config.Section{ID: s.ID, Type: s.Options["type"], Values: s.Options})
			continue
		}
		f.Storages[i].Values = s.Options.Over(f.Storages[i].Values)
	}
	for _, m := range forecast.Each[forecast.Mapping](earlier) {
		f.Mappings[m.Name] = m.Nodes
	}
}

type placer interface {
	Placement(task string) (ha.Rule, bool)
}

// declaredJobs returns the replication jobs that the runbook will add. The placement of such a task is a rule without a
// name that avoids the job's target.
func declaredJobs(t module.Target, existing []guest.Job) (jobs []guest.Job) {
	wanted := func(args any) bool {
		_, places := args.(placer)
		_, resource := args.(*haResourceArgs) // there may be one for each guest
		return places && !resource
	}
	for task, args := range t.Tasks().Declarations("", wanted) {
		rule, present := args.(placer).Placement(task)
		if !present || rule.ID != "" || !rule.Avoids() {
			continue
		}
		job := guest.Job{Guest: guestID(rule.Resources[0]), Target: rule.Nodes.Names()[0]}
		if !slices.ContainsFunc(existing, func(j guest.Job) bool { return j.Guest == job.Guest && j.Target == job.Target }) {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

// unplaced drops the guests that a group or rule of the runbook lists. That task knows their nodes, and checks them.
func (w *world) unplaced(sids []string) []string {
	return lists.Filter(sids, func(sid string) bool {
		return !slices.ContainsFunc(w.runbook.allRules(), func(r declaredRule) bool { return r.lists(sid) })
	})
}
