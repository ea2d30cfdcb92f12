package upgrade

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/expect"
	blockwatch "github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc"
	"github.com/sourcegraph/conc/iter"
)

// This file has the last steps of the module upgrade before apt installs anything: the download of the packages, and
// the gates (safety checks) of the cluster. In a packages.State, Upgrade is apt's simulation, and Terms says whether
// the versions are already fixed by this run (Pinned) or by a staging cluster (Tested). The parameter gate is the
// heading of any refusal.

// prepare downloads the host's planned package versions, and checks the gates right before the upgrade.
func (a upgradeArgs) prepare(ctx context.Context, t module.Target, gate string, s packages.State) (packages.State, error) {
	host := t.Host().Name
	if rs := together(t, host); len(rs) > 0 { // several nodes must not install at once
		return s, rs
	}
	downloaded := s.Stocked()
	s, err := a.downloadPackages(ctx, t, host, s)
	if err != nil || s.Upgrade.Nothing() {
		return s, err
	}
	if !downloaded {
		if err := a.downloadForLaterHosts(ctx, t); err != nil {
			return s, err
		}
	}
	if expect.KeptInPlace(t, host) { // the node was not drained, so the actual packages must not require a drain
		if rs := refuseUndrained(host, gate, s.Demand(s.Upgrade)); len(rs) > 0 {
			return s, rs
		}
	}
	return s, a.checkClusterGates(ctx, t, gate, s)
}

// downloadPackages fetches the host's planned package versions. It first refreshes old package lists, unless the
// versions are already fixed.
func (a upgradeArgs) downloadPackages(ctx context.Context, t module.Target, host string, s packages.State) (packages.State, error) {
	gate := "upgrade " + host
	objections := func(s packages.State) packages.Objections { return s.Objections(a.limits()) }
	if s.ListAge > a.MaxAge {
		if rs := refused(host, gate, objections(s).Only("sources")); len(rs) > 0 {
			return s, rs
		}
		if err := refreshLists(ctx, t, host, gate); err != nil {
			return s, err
		}
		var err error
		if s, err = readRefreshed(ctx, t, host); err != nil {
			return s, err
		}
	}
	if !s.Terms.Pinned && s.Terms.Tested == nil {
		s = minorUpgrade.Follow(t, host, s) // take no newer versions than the other nodes
	}
	simulated := s.Unknown == ""
	if s.Upgrade.Nothing() && simulated { // record that this run installs nothing here
		minorUpgrade.Pin(t, packages.Node{Name: host, State: s})
		return s, nil
	}
	if rs := refused(host, gate, objections(s)); len(rs) > 0 {
		return s, rs
	}
	return minorStock(t, host, gate, a.Hold, a.Other, a.limits(), objections).Fill(ctx, t, host, s)
}

// downloadForLaterHosts runs on the first host of a rolling block. It fetches the packages that packages_download has
// not fetched for the other hosts, before any host is changed. An unreadable host is skipped until its own upgrade.
func (a upgradeArgs) downloadForLaterHosts(ctx context.Context, t module.Target) error {
	b := t.Block()
	isFirstHost := b != nil && len(b.Done)+len(b.Away) == 0
	if !isFirstHost {
		return nil
	}
	hosts := module.TaskHosts(t)
	_, err := iter.Mapper[string, struct{}]{MaxGoroutines: 64}.MapErr(b.Later, func(host *string) (none struct{}, _ error) {
		if !slices.Contains(hosts, *host) {
			return none, nil
		}
		s, err := readPackagesOf(ctx, t, *host)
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
	if _, running := s.Running(Job); running || s.Interrupted || len(s.Unfinished) > 0 {
		return false // an earlier installation must finish first
	}
	if len(a.Rejected) > 0 || (a.OldKernels && len(s.OldKernels()) > 0) {
		return false // blocked versions or old kernels are handled first, which changes what apt installs
	}
	aptPinsAreOutdated := s.Misinformed()
	return !aptPinsAreOutdated
}

// checkClusterGates checks that no other node is out of service, that the quorum tolerates a restart of corosync on
// this node, and that a node that this run has drained is still empty.
func (a upgradeArgs) checkClusterGates(ctx context.Context, t module.Target, gate string, s packages.State) error {
	host := t.Host().Name
	if !s.IsNode() {
		return nil
	}
	selected := []string{gates.Others}
	for _, touch := range s.Upgrade.Touches() {
		if touch.Code == "corosync" || touch.Code == "libc" { // either may restart corosync
			selected = append(selected, gates.Quorum)
			break
		}
	}
	o := gateOptions{Gate: gate, Policy: gatePolicy(t, a.Tolerate, nil, a.Ignore), NoCeph: true}
	if t.Block() != nil {
		// In parallel, find the nodes that this run has taken out of service, and read this node's drain record.
		var others conc.WaitGroup
		others.Go(func() { o = inBlock(ctx, t, host, o) })
		drainRecord, err := readLedger(ctx, t, host)
		others.Wait()
		if unread, found := errors.AsType[*module.Refusal](err); found {
			return module.Refusals{unread}
		}
		if err != nil {
			return module.Refusals{{
				Host: host, Gate: gate, Saw: "cannot read the drain record: " + err.Error(),
				Want: "a readable drain record, which lists the guests that may run on the node", Look: "cat " + ledgerFile,
			}}
		}
		ofThisRun := drainRecord != nil && drainRecord.Run == t.Run()
		o.StaysUp = ofThisRun && drainRecord.InPlace
		// Unless the node is upgraded in place, only the guests that the drain has left may run on it.
		if ofThisRun && !drainRecord.InPlace {
			o.Empty = true
			o.Stay = drainRecord.Staying()
			o.QuorumLoss = drainRecord.QuorumLoss
			o.Outage.Arbiter = drainRecord.StoppedArbiter()
			selected = append(selected, gates.Guests)
		}
	}
	o.Only = selected
	_, o.StopsQDevice = s.Upgrade.Find(qdevice)
	return evaluateInstallGates(ctx, t, gate, o)
}

// evaluateInstallGates evaluates the gates that o selects, records their results, and fails if one is closed.
func evaluateInstallGates(ctx context.Context, t module.Target, gate string, o gateOptions) error {
	host := t.Host().Name
	result := gates.Look(ctx, t, host, o)
	var verdicts []gates.Verdict
	for _, v := range result.Verdicts {
		if v.Gate == gates.Quorum && v.Stops() {
			if !o.Empty { // corosync stops for only a few seconds, whereas a drained node is about to go down
				v.Fault = checks.Problem{Check: "corosync_restart", Node: host}
			}
			// Decide again, because the user may have accepted the problem under this name or through an older argument.
			v.Fault.Legacy = gates.Quorum
			v = gates.Decide(host, o.Policy, v)[0]
		}
		t.Record(host, v.Reading)
		verdicts = append(verdicts, v)
	}
	if result.Votes != nil {
		t.Record(host, *result.Votes)
	}
	result.Verdicts = verdicts
	refusals := result.Refusals(gate)
	if len(refusals) == 0 {
		return nil
	}
	// The engine checks the drain after a DrainedError. If the node becomes empty by itself (Passed), the task restarts.
	occupied := slices.ContainsFunc(verdicts, func(v gates.Verdict) bool { return v.Gate == gates.Guests && !v.OK })
	return &blockwatch.DrainedError{Cause: refusals, Passed: occupied && becomesEmpty(ctx, t, host, o)}
}

// guestTaskTimeout is how long to wait for a Proxmox VE task on a guest of a drained node.
const guestTaskTimeout = 5 * time.Minute

// becomesEmpty waits for the tasks on the node's guests, and reports whether the node is then empty. A backup of a
// stopped VM leaves the node empty. An incoming guest can be drained only after it has arrived.
func becomesEmpty(ctx context.Context, t module.Target, host string, o gateOptions) bool {
	o.Only, o.Settle = []string{gates.Guests}, guestTaskTimeout
	refusals, _, err := gates.Check(ctx, t, host, o)
	return err == nil && len(refusals) == 0
}
