package scheduler

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// An after block makes a schedule follow another schedule, its predecessor. For example, production is upgraded three days
// after the test cluster. Before each run of production, this file checks that:
//
//  1. the test cluster's last run has succeeded;
//  2. the test cluster has had no incident, such as a crashed guest, and no guest there is down;
//  3. the waiting period of three days has passed; and
//  4. if the block demands the same package versions, these versions are known.
//
// With same_versions, a runbook that can pin versions gets the list of the tested ones. Any other may start only if apt offers
// nothing untested.

// checkAfterBlock returns the reason why the schedule may not run yet, or "", and the event to notify. An unfinished waiting
// period is an ordinary skip. Any other reason needs attention, because the cluster would silently miss its updates.
//
// The worker keeps the details for the rest of the run: the incidents of check 2 in afterHold, the result of check 3 in
// inWaitingPeriod, and the versions of check 4 in tested.
func (w *worker) checkAfterBlock(ctx context.Context) (reason, notifyEvent string) {
	w.tested, w.afterHold = nil, schedule.Hold{}
	w.inWaitingPeriod = false
	if w.sch.After == nil {
		return "", ""
	}
	sch, err := w.findSchedule(w.sch.After.Schedule)
	if err != nil {
		return err.Error(), event.MomentAttention
	}
	predecessor := w.newWorker(sch, nil)
	defer predecessor.board.Close()

	// 1. The last run, which a person may have finished.
	_ = predecessor.refreshOutcome(ctx) // readMember reports an unreadable board
	state := predecessor.readMember(ctx)
	if problem := problemWithLastRun(state); problem != "" {
		return problem, event.MomentAttention
	}
	successes := *state.Green // the latest series of successful runs that left the same package versions

	// 2. Incidents.
	lastUpgrade, err := w.holdOnIncidents(ctx, predecessor, state)
	if err != nil {
		return "schedule " + state.Name + ": " + err.Error(), event.MomentAttention
	}
	if w.afterHold.Exists() {
		return w.afterHold.Reason, event.MomentAttention
	}
	if w.sch.WaitsForSoakOf(sch) {
		if down := w.controller.DescribeGuestsDown(ctx, w.net, w.doc, w.Request(sch), false); down != "" {
			return "schedule " + state.Name + ": " + down, event.MomentAttention
		}
	}

	// 3. The waiting period.
	if end := w.sch.Ready(successes); state.Now.Before(end) {
		w.inWaitingPeriod = true
		return fmt.Sprintf("the waiting period after schedule %s has not ended; it started %s",
			state.Name, w.sch.Stamp(successes.Since)), event.MomentSkipped
	}

	// 4. The versions.
	if !w.sch.After.SameVersions {
		return "", ""
	}
	if successes.Versions == "" {
		return "the last run of schedule " + state.Name + " recorded no package versions; its next run will record them",
			event.MomentAttention
	}
	if w.tested, err = w.testedVersions(ctx, predecessor, successes, lastUpgrade); err != nil {
		return err.Error(), event.MomentAttention
	}
	return "", ""
}

// problemWithLastRun returns "" if a schedule's last run is known to have succeeded.
func problemWithLastRun(state schedule.Member) string {
	switch {
	case state.ReadError != "":
		return "schedule " + state.Name + ": " + state.ReadError
	case state.Claim != nil:
		return "the last run of schedule " + state.Name + " has not finished"
	case !state.LastRunSucceeded():
		return "schedule " + state.Name + " has not run yet, or its last run did not succeed"
	}
	return ""
}

// holdOnIncidents is check 2. It sets w.afterHold if the predecessor has unaccepted incidents of either kind:
//   - those since its last upgrade, unless the worker's cluster already has that update;
//   - those that have stopped a newer upgrade halfway.
//
// It also stores the incidents on the predecessor's cluster, and returns the record of that cluster's last upgrade.
func (w *worker) holdOnIncidents(ctx context.Context, predecessor *worker, state schedule.Member) (soak.Record, error) {
	if !w.sch.WaitsForSoakOf(predecessor.sch) { // Both use the same cluster, or one only checks for drift.
		return soak.Record{}, nil
	}
	lastUpgrade, err := predecessor.readSoakRecord(ctx, state, readWrite)
	if err != nil {
		return lastUpgrade, err
	}
	pendingUpdate := lastUpgrade
	if w.hasFollowed(ctx, w.sch, lastUpgrade) { // This cluster already has that update, so waiting would protect nothing.
		pendingUpdate = soak.Record{Accepted: lastUpgrade.Accepted}
	}
	policy := w.policy(state.Cluster)
	found := predecessor.incidentsSinceUpgrade(ctx, state, pendingUpdate, readWrite)
	sinceUpgrade, inUnfinishedUpgrade, err := predecessor.soakStore().BlockingIncidents(ctx, pendingUpdate, found, policy, true)
	if open := slices.Concat(sinceUpgrade, inUnfinishedUpgrade); len(open) > 0 {
		w.afterHold = schedule.IncidentHold(state.Cluster, open)
		w.afterHold.Blocker, w.afterHold.Blocked = predecessor.sch, w.sch
	}
	return lastUpgrade, err
}

// testedVersions returns the versions that the run must install, or nil if the runbook cannot pin versions. An error
// is the reason why the run may not start. lastSuccess and record describe the predecessor's last upgrade.
func (w *worker) testedVersions(
	ctx context.Context, predecessor *worker, lastSuccess schedule.Green, record soak.Record,
) (*module.TestedPackages, error) {
	states, stale, err := predecessor.readSoakedPackages(ctx, lastSuccess, record)
	switch {
	case err != nil:
		return nil, err
	case stale != "":
		return nil, fmt.Errorf("%s; the waiting period restarts with the next run of schedule %s", stale, predecessor.sch.Name)
	case !w.installsExactly(ctx):
		return nil, w.requireTestedVersions(ctx, predecessor.sch, versionsOf(states))
	}
	return testedBy([]firstWaveCluster{{predecessor.sch.Cluster, states}}), nil
}

// installsExactly reports whether the runbook can pin versions. It returns false if the runbook cannot be loaded.
func (w *worker) installsExactly(ctx context.Context) bool {
	doc, problems, err := w.controller.Read(ctx, w.Request(w.sch), controller.WithoutSecrets)
	if err != nil || problems.HasErrors() {
		return false
	}
	if script := doc.ScriptOf(w.sch.Runbook); script != nil {
		return script.Installs
	}
	rb, problems := doc.Runbook(w.sch.Runbook)
	return !problems.HasErrors() && slices.ContainsFunc(rb.Steps, pinsPackages)
}

func pinsPackages(step engine.Step) bool {
	switch s := step.(type) {
	case *engine.Task:
		return s.Module.Spec().PinsPackages
	case *engine.Parallel:
		return slices.ContainsFunc(s.Steps, pinsPackages)
	case *engine.Rolling:
		return slices.ContainsFunc(s.Steps, pinsPackages)
	}
	return false
}

// requireTestedVersions fails unless apt offers only tested versions. It is for runbooks that cannot pin versions,
// such as those that upgrade with a command.
func (w *worker) requireTestedVersions(ctx context.Context, predecessor schedule.Schedule, tested schedule.Versions) error {
	states, err := w.readPackages(ctx, w.sch.Cluster, refreshLists)
	if err != nil {
		return err
	}
	for _, host := range slices.Sorted(maps.Keys(states)) {
		if why := states[host].Unknown; why != "" {
			return fmt.Errorf("%s: %s", host, why)
		}
		updates := map[string]string{}
		for _, c := range states[host].Upgrade.Installs {
			updates[c.Name] = c.To
		}
		if untested := tested.Untested(updates); len(untested) > 0 {
			return fmt.Errorf("%s would install %s that schedule %s has not tested, such as %s", host, packages.Count(len(untested)), predecessor.Name, untested[0])
		}
	}
	return nil
}

// refreshLists fetches the package lists and marks them as fresh, so that the run installs from the lists that were
// compared. The mark is the modification time of their folder. A failed fetch sets it to 1970.
var refreshLists = transport.Command{
	Script:  `if apt-get -q -o APT::Update::Error-Mode=any update; then touch -c /var/lib/apt/lists; else touch -c -d @0 /var/lib/apt/lists; exit 1; fi`,
	Mutates: true, Timeout: 10 * time.Minute,
}
