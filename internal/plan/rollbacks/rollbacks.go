// Package rollbacks holds what the engine, the modules and the reports share about the rollback of an upgrade (ADR
// 111).
//
// A rollback installs the package versions from before the upgrade. Either the user starts it as a separate run, or an
// upgrade rolls a failed node back automatically. module.Upgrade tells a task which case it is in.
package rollbacks

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
)

const (
	// RunbookName is the built-in runbook, and the value of on_node_failure that runs it.
	RunbookName = "rollback"
	// UpgradeRunbook is the built-in runbook that has the argument on_node_failure.
	UpgradeRunbook = "rolling_upgrade"
	// Module installs the older versions.
	Module = "downgrade"
	// CephRestartModule activates an update of Ceph, which Module does not revert.
	CephRestartModule = "ceph_restart"
)

// Tolerances are the conditions in which a rollback continues, while any other run would stop, wait or warn.
// A rollback has all of them. They are separate so that each module names the exception on which it relies.
type Tolerances struct {
	NoQuorum       bool // the cluster's state cannot be read
	BrokenNodes    bool // nodes are unreachable, out of service or without their daemons, until the run repairs them
	BrokenTools    bool // a node's tools, such as qm, fail
	BrokenBaseline bool // the baseline includes the update's damage, so it does not show which tools must work
	DistantTrouble bool // an incident is unconfirmed, or in another cluster
	NoVersionTest  bool // the versions have run before, so they need no new test
	PendingReboot  bool // the upgrade has left the records of a reboot
	CostlyPolicies bool // guest policies and time limits may cause more downtime than necessary
}

// Tolerates returns the tolerances of a task. Outside a rollback it has none.
func Tolerates(t module.Target) Tolerances {
	if !t.Upgrade().RollsBack() {
		return Tolerances{}
	}
	return Tolerances{
		NoQuorum: true, BrokenNodes: true, BrokenTools: true, BrokenBaseline: true, DistantTrouble: true,
		NoVersionTest: true, PendingReboot: true, CostlyPolicies: true,
	}
}

// Command rolls back the last upgrade.
const Command = "pxrun apply " + RunbookName

// Installing is recorded when a host begins to install an upgrade.
type Installing struct {
	// WayBack means that the old versions are archived, so that a rollback is possible.
	WayBack bool `json:"way_back"`
}

// Kind names the record.
func (Installing) Kind() string { return "installing" }

// State is the progress of a run's automatic rollback.
type State string

const (
	// Started means that the rollback is running or was interrupted.
	Started State = "started"
	// Refused means that the rollback was refused before it changed anything.
	Refused State = "refused"
	// Failed means that the rollback stopped before its nodes were back in service.
	Failed State = "failed"
	// DoneWithProblems means that the nodes are back in service, but the cluster has other problems.
	DoneWithProblems State = "done"
	// Healthy means that the nodes are back in service, and the cluster has passed all checks.
	Healthy State = "whole"
)

// Binds reports whether a resume goes on with the rollback, and not with the upgrade.
func (s State) Binds() bool { return s != "" && s != Refused }

// Over reports whether the nodes were rolled back.
func (s State) Over() bool { return s == DoneWithProblems || s == Healthy }

// Report is the event that describes a run's automatic rollback of failed nodes. The summary of a failed upgrade
// contains the last Report.
type Report struct {
	// State is "" if the run has not tried.
	State State    `json:"state,omitempty"`
	Block string   `json:"block,omitempty"`
	Hosts []string `json:"hosts,omitempty"`
	// Cause is the failure of the upgrade, and Problem is the failure of the rollback.
	Cause   string `json:"cause,omitempty"`
	Problem string `json:"problem,omitempty"`
	// Override tells the user how to continue if the rollback was refused.
	Override string `json:"override,omitempty"`
	// Ahead lists the hosts that still have the run's upgrade and can be rolled back. It is empty if only Ceph has failed.
	Ahead []string `json:"ahead,omitempty"`
	// Flags are what Command needs to find the cluster, and to treat its guests as the run did. Each begins with a space.
	Flags string `json:"flags,omitempty"`
	// Arguments are the values of the --arg flags among them, as NAME=VALUE.
	Arguments []string `json:"arguments,omitempty"`
}

// Kind names the event.
func (Report) Kind() string { return "rollback" }

// History holds the installations and rollbacks found in the events of a run.
type History struct {
	Installs  map[string]Installing // by host
	Last      Report                // the latest report of the run's automatic rollback
	rollbacks map[string]Rollback   // by the run ID of the upgrade
}

// With returns the history after an event, and leaves h unchanged.
func (h History) With(host string, body any) History {
	switch b := body.(type) {
	case Installing:
		all := map[string]Installing{}
		maps.Copy(all, h.Installs)
		all[host] = Installing{WayBack: b.WayBack || all[host].WayBack}
		h.Installs = all
	case Restoring:
		return h.withRestoring(host, b)
	case Report:
		h.Last = b
	}
	return h
}

// Ahead returns the hosts that still have the run's upgrade and can be rolled back.
func (h History) Ahead() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h.Installs)), func(host string) bool {
		rolledBack := h.Last.State.Over() && slices.Contains(h.Last.Hosts, host)
		oldVersionsArchived := h.Installs[host].WayBack
		return rolledBack || !oldVersionsArchived
	})
}
