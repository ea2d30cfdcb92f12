package controller

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// `pxrun release` must not move guests back to a node whose package installation is unfinished. This file checks that on
// the node, or in the journals if the node does not respond.
//
// The result is an empty unfitNode if the node passes. Otherwise it has a refusal, and the node's undos stay pending,
// except for those that its permits function selects.

// checkInstallation refuses a half upgraded node. events are those of the runs being reverted, and allowed are the nodes
// that --allow-unfinished already names.
func (s *session) checkInstallation(ctx context.Context, node string, events []event.Event, allowed []string) unfitNode {
	refusal := &module.Refusal{
		Host: node, Gate: "return " + node + " to service", Want: "no unfinished installation", Look: major.UnfinishedLook,
		Override: "--allow-unfinished " + strings.Join(append(slices.Clone(allowed), node), ","),
	}
	conn, err := s.net.Conn(ctx, node)
	if err != nil {
		return checkInstallationInJournals(node, events, refusal)
	}
	n := unfitNode{refusals: module.Refusals{refusal}}
	installation, err := upgrade.Unfinished(ctx, conn)
	refusal.Saw, refusal.Fix = installation.String(), installation.Remedy()
	finished := refusal.Saw == ""
	switch {
	case err != nil:
		refusal.Saw = "cannot read the node's packages: " + err.Error()
	case finished:
		return unfitNode{}
	case installation.Stage == major.Old: // guests may start, since the node does not yet mix two major versions
		n.permits = startsGuest
	}
	return n
}

// checkInstallationInJournals judges a node that does not respond, and completes refusal if the node is unfit. Such a
// node cannot be skipped, because guests would return to it as soon as it is back.
func checkInstallationInJournals(node string, events []event.Event, refusal *module.Refusal) unfitNode {
	if run := findUnfinishedInstall(events, node); run != "" {
		refusal.Saw = "the node is not responding, and its package installation in run " + run + " may not have finished"
		adviseResumeWhenOnline(refusal, run)
		return unfitNode{refusals: module.Refusals{refusal}}
	}
	if run := findUntestedInstall(events, node); run != "" {
		refusal.Saw = "the node is not responding, so its functions cannot be tested after the update of run " + run
		refusal.Want = "a node that works with the update"
		adviseResumeWhenOnline(refusal, run)
		return unfitNode{refusals: module.Refusals{refusal}, permits: enablesRecovery}
	}
	return unfitNode{}
}

func adviseResumeWhenOnline(refusal *module.Refusal, run string) {
	refusal.Look = "pxrun runs show " + run
	refusal.Fix = "bring the node back online, then: pxrun resume " + run
}

// enablesRecovery selects the undos after which Ceph and HA recover from the loss of a node.
func enablesRecovery(p event.Pending) bool {
	return p.ID == p.Subject()+"/noout" || strings.HasPrefix(p.ID, p.Subject()+"/ha/")
}
