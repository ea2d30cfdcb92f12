package upgrade

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc"
	"github.com/sourcegraph/conc/iter"
)

// Before apt installs anything on a host, the module upgrade prepares it in four steps:
//
//  1. Download the host's packages.
//  2. If no earlier task had downloaded them, download those of the later hosts too, so that a failure shows early.
//  3. If the host was not drained, check that the downloaded packages need no drain.
//  4. Check the gates of the cluster.
//
// A run pins the versions that it installs on each host, so that it does not install a package that is published later.
// minorUpgrade.Pin stores them in the run's saved settings; they have nothing to do with apt's pins. A host can also be limited
// to the versions that were tested on a staging cluster, which is upgraded first.
//
// Below, s is the state of the host's packages. s.Terms says whether the versions are pinned or tested, s.Upgrade is apt's
// simulation, and s.Objections lists reasons not to upgrade, such as a full disk. heading is the title of any refusal.
//
// The cluster can change between the drain and the upgrade, so up to three gates are checked right before the installation:
//
//  1. gates.Others, always: no other node is out of service.
//  2. gates.Quorum, if the upgrade may restart corosync: the cluster keeps its quorum meanwhile.
//  3. gates.Guests, if this run has drained the node: it is still empty.

// prepare downloads the host's planned package versions, and checks the gates right before the upgrade.
func (a upgradeArgs) prepare(ctx context.Context, t module.Target, heading string, s packages.State) (packages.State, error) {
	host := t.Host().Name
	// Several nodes must not be upgraded together, because packages restart corosync.
	if refusals := together(t, host); len(refusals) > 0 {
		return s, refusals
	}
	wasAlreadyDownloaded := s.IsDownloaded()
	s, err := a.downloadPackages(ctx, t, host, s)
	if err != nil || s.Upgrade.Nothing() {
		return s, err
	}
	if !wasAlreadyDownloaded {
		if err := a.downloadForLaterHosts(ctx, t); err != nil {
			return s, err
		}
	}
	if notDrained := t.Upgrade().KeptInPlace(host); notDrained {
		if rs := refuseIfDrainNeeded(host, heading, s.Demand(s.Upgrade).Drain); len(rs) > 0 {
			return s, rs
		}
	}
	return s, checkClusterGates(ctx, t, heading, s)
}

// downloadPackages fetches the host's planned package versions. It first refreshes apt's package lists if they are too old.
// Once the run has pinned the versions, s.ListAge is set to zero, so the lists are not refreshed again.
func (a upgradeArgs) downloadPackages(ctx context.Context, t module.Target, host string, s packages.State) (packages.State, error) {
	heading := "upgrade " + host
	objections := func(s packages.State) packages.Objections { return s.Objections(a.limits()) }
	if s.ListAge > a.MaxAge {
		var err error
		if s, err = a.refreshBeforeDownload(ctx, t, host, heading, s); err != nil {
			return s, err
		}
	}
	fixedByThisRun, fixedByStagingCluster := s.Terms.Pinned, s.Terms.Tested != nil
	if !fixedByThisRun && !fixedByStagingCluster {
		// Install nothing newer than what the run has pinned for the other nodes.
		s = minorUpgrade.LimitToClusterVersions(t, host, s)
	}
	simulated := s.Unknown == ""
	if s.Upgrade.Nothing() && simulated {
		// Record that this run installs nothing on the host.
		minorUpgrade.Pin(t, packages.Node{Name: host, State: s})
		return s, nil
	}
	if rs := refused(host, heading, objections(s)); len(rs) > 0 {
		return s, rs
	}
	// The downloader checks apt's final choice of packages for objections again, and prepares the rollback.
	mayGetOtherVersions := a.Other
	downloader := minorStock(t, host, heading, a.Hold, mayGetOtherVersions, a.limits(), objections)
	return downloader.Download(ctx, t, host, s)
}

// refreshBeforeDownload fetches new package lists and reads the host again. It refuses if the host's repositories are wrong.
func (a upgradeArgs) refreshBeforeDownload(
	ctx context.Context, t module.Target, host, heading string, s packages.State,
) (packages.State, error) {
	if rs := refused(host, heading, s.Objections(a.limits()).Only("sources")); len(rs) > 0 {
		return s, rs
	}
	if err := refreshLists(ctx, t, host, heading); err != nil {
		return s, err
	}
	return readRefreshed(ctx, t, host, a.Hold...)
}

// downloadForLaterHosts runs on the first host of a rolling block. It fetches the packages that packages_download has
// not fetched for the other hosts, before any host is changed. An unreadable host is skipped until its own upgrade.
func (a upgradeArgs) downloadForLaterHosts(ctx context.Context, t module.Target) error {
	b := t.Block()
	isFirstHost := b != nil && len(b.Done)+len(b.Away) == 0 // no other host has finished (Done) or is in progress (Away)
	if !isFirstHost {
		return nil
	}
	hosts := t.Tasks().TaskHosts()
	_, err := iter.Mapper[string, struct{}]{MaxGoroutines: 64}.MapErr(b.Later, func(host *string) (none struct{}, _ error) {
		if !slices.Contains(hosts, *host) {
			return none, nil
		}
		s, err := readPackagesOf(ctx, t, *host, a.Hold...)
		if err != nil || !a.canDownloadEarly(s) {
			return none, nil //nolint:nilerr // the host's own upgrade reports the error
		}
		_, err = a.downloadPackages(ctx, t, *host, s)
		return none, err
	})
	return err
}

// canDownloadEarly reports whether a host's packages are known before its own upgrade begins.
func (a upgradeArgs) canDownloadEarly(s packages.State) bool {
	if _, running := s.Running(packages.UpgradeJob); running || s.Interrupted || len(s.Unfinished) > 0 {
		return false // an earlier installation must finish first
	}
	if len(a.Rejected) > 0 || (a.OldKernels && len(s.OldKernels()) > 0) {
		return false // blocked versions or old kernels are handled first, which changes what apt installs
	}
	return !s.AptPinsOutdated()
}

// checkClusterGates selects the gates that apply to the pending upgrade, state.Upgrade, and evaluates them. heading is the
// title of their refusals.
func checkClusterGates(ctx context.Context, t module.Target, heading string, state packages.State) error {
	host := t.Host().Name
	if refusals := gates.RefuseInstallation(ctx, t, host, heading); len(refusals) > 0 {
		return refusals
	}
	if !state.IsNode() {
		return nil
	}
	selected := []string{gates.Others}
	if upgradeMayRestartCorosync(state) {
		selected = append(selected, gates.Quorum)
	}
	// NoCeph: the gates neither read nor judge Ceph, because the installation leaves its daemons running.
	o := gateOptions{Gate: heading, Policy: accept.PolicyOf(t), NoCeph: true}
	keepsGuests := false
	if t.Block() != nil { // in a rolling block
		// Read this node's drain record. Meanwhile, inBlock adds to o the other nodes that this run has taken out of service.
		var readingOthers conc.WaitGroup
		readingOthers.Go(func() { o = inBlock(ctx, t, host, o) })
		drainRecord, err := readLedger(ctx, t, host)
		readingOthers.Wait()
		if err != nil {
			return refuseInstallWithoutRecord(host, heading, err)
		}
		ofThisRun := drainRecord != nil && drainRecord.Run == t.Run()
		o.StaysUp = ofThisRun && drainRecord.InPlace // the node is upgraded with its guests running, and keeps its vote
		if drained := ofThisRun && !drainRecord.InPlace; drained {
			selected = append(selected, gates.Guests)
			o.Empty = true
			// The gates accept what the drain has accepted: remaining guests, a loss of quorum and a stopped QDevice (Arbiter).
			o.Stay, keepsGuests = drainRecord.Staying(), drainRecord.KeepsGuests()
			o.QuorumLoss = drainRecord.QuorumLoss
			o.Outage.Arbiter = drainRecord.StoppedArbiter()
		}
	}
	o.Only = selected
	_, o.StopsQDevice = state.Upgrade.Find(qdevice) // an upgrade of that package interrupts the QDevice's vote
	if err := evaluateInstallGates(ctx, t, heading, o); err != nil || !keepsGuests {
		return err
	}
	return requireUnarmed(ctx, t, heading, state.Demand(state.Upgrade))
}

func upgradeMayRestartCorosync(s packages.State) bool {
	for _, component := range s.Upgrade.Touches() {
		if component.Code == "corosync" || component.Code == "libc" {
			return true
		}
	}
	return false
}

// refuseInstallWithoutRecord turns the error from reading a drain record into a refusal, unless it is one already.
func refuseInstallWithoutRecord(host, heading string, err error) module.Refusals {
	if refusal, found := errors.AsType[*module.Refusal](err); found {
		return module.Refusals{refusal}
	}
	return module.Refusals{{
		Host: host, Gate: heading, Saw: "cannot read the drain record: " + err.Error(),
		Want: "a readable drain record, which lists the guests that may run on the node", Look: "cat " + ledgerFile,
	}}
}

// evaluateInstallGates evaluates the gates that o selects, records their results, and fails if one is closed.
func evaluateInstallGates(ctx context.Context, t module.Target, heading string, o gateOptions) error {
	host := t.Host().Name
	result := gates.Look(ctx, t, host, o)
	var verdicts []gates.Verdict
	for _, v := range result.Verdicts {
		if v.Gate == gates.Quorum && v.Stops() {
			v = reconsiderInstallQuorum(host, o, v)
		}
		t.Record(host, v.Reading)
		verdicts = append(verdicts, v)
	}
	if result.Votes != nil {
		t.Record(host, *result.Votes)
	}
	result.Verdicts = verdicts
	refusals := result.Refusals(heading)
	if len(refusals) == 0 {
		return nil
	}
	// Whichever gate is closed, the node may need another drain, and NeedsDrainError makes the engine check that. EmptyAgain says
	// that guests were on the node but have left, so that the engine can start the task again.
	hasGuests := slices.ContainsFunc(verdicts, func(v gates.Verdict) bool { return v.Gate == gates.Guests && !v.OK })
	return &module.NeedsDrainError{Cause: refusals, EmptyAgain: hasGuests && becomesEmpty(ctx, t, host, o)}
}

// reconsiderInstallQuorum opens a closed quorum gate if the user has accepted its problem, for example with --accept. On a
// node that is not drained, the problem to accept is "corosync_restart", because corosync stops for only seconds.
func reconsiderInstallQuorum(host string, o gateOptions, v gates.Verdict) gates.Verdict {
	if drained := o.Empty; !drained {
		v.Fault = checks.Problem{Check: "corosync_restart", Node: host}
	}
	return gates.Decide(host, o.Policy, v)[0]
}

// guestTaskTimeout is how long to wait for a Proxmox VE task on a guest of a drained node.
const guestTaskTimeout = 5 * time.Minute

// becomesEmpty waits for the tasks on the node's guests, and reports whether the node is then empty. For example, it is
// true after the backup of a stopped VM, whose process ends with the backup. It is false after an incoming migration,
// but the wait still helps: only a guest that has arrived can be drained again.
func becomesEmpty(ctx context.Context, t module.Target, host string, o gateOptions) bool {
	o.Only, o.Settle = []string{gates.Guests}, guestTaskTimeout
	refusals, _, err := gates.Check(ctx, t, host, o)
	return err == nil && len(refusals) == 0
}
