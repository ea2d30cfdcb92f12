package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc/iter"
)

// This file has the built-in safety checks before the shutdown of a whole cluster (power_off.go). A planned stop refuses
// every problem that the user has not accepted. An emergency stop only warns.
//
// A user accepts either one problem by its name (a checks.Problem), or a whole group such as "nodes" with the older
// argument "ignore". s.site is the cluster as Proxmox VE reports it, whereas "the site" means the user's files.
//
// The site's own gate blocks are checked here too. A gate whose check fails is "closed".

// findProblems returns a verdict for each problem of the nodes, the quorum, the guests and Ceph. The verdict says
// whether policy accepts the problem. cephState and cephErr are both nil without Ceph.
func (s *clusterStop) findProblems(cephState *ceph.Cluster, cephErr error, policy checks.Policy) []gates.Verdict {
	var found stopProblems
	s.addNodeProblems(&found)
	s.addGuestProblems(&found)
	if cephErr != nil {
		found.add("ceph", shutdownProblem("ceph"), cephErr.Error(), "a healthy Ceph", "ceph -s")
	} else if cephState != nil {
		s.addCephProblems(&found, cephState, policy)
	}
	found = append(found, s.serverVerdicts()...) // about guests that the cluster itself needs, such as a storage VM
	return gates.Decide("", policy, found...)
}

type stopProblems []gates.Verdict

func (all *stopProblems) add(group string, p checks.Problem, saw, want, checkCommand string) {
	p.Group = group
	*all = append(*all, gates.Verdict{Reading: module.Reading{Gate: group, Saw: saw, Want: want}, Look: checkCommand, Fault: p})
}

// addNodeProblems adds the nodes that pxrun cannot power off, and a missing quorum.
func (s *clusterStop) addNodeProblems(found *stopProblems) {
	for _, node := range s.unreachableNodes {
		p := pve.OfflineProblem(node)
		if s.site.Online(node) { // the cluster sees the node, and only pxrun cannot reach it
			p = pve.UnreachableProblem(node)
		}
		found.add("nodes", p, fmt.Sprintf("cannot reach %s: %v", node, s.unreachableErr), "all nodes are reachable", "pxrun status")
	}
	for _, node := range s.undeclaredNodes() {
		found.add("nodes", shutdownProblem("undeclared:"+node), "the site does not declare "+node,
			"all members are in the site", "pvecm nodes")
	}
	if !s.quorate() {
		saw := errNoQuorum.Error()
		if s.HA && !s.args.Urgent() {
			saw += ": HA cannot stop, and the watchdog resets a node with HA guests within a minute"
		}
		found.add("quorum", shutdownProblem("quorum"), saw, "quorum", "pvecm status")
	}
}

// addGuestProblems adds the guests that cannot be read, do not exist, or are too busy to shut down.
func (s *clusterStop) addGuestProblems(found *stopProblems) {
	if why := s.site.Missing("configs"); why != "" {
		found.add("guests", shutdownProblem("guests"), why, "all guests can be read", "pxrun status")
	}
	for _, id := range s.args.Last {
		if _, exists := s.site.Guest(id); !exists && s.quorate() { // without quorum, the list of guests may be stale
			found.add("guests", shutdownProblem(fmt.Sprintf("last:%d", id)),
				fmt.Sprintf("the argument \"last\" lists guest %d, which does not exist", id), "IDs of existing guests", "pxrun status")
		}
	}
	for _, g := range s.guestsWhere(s.runs) {
		why := g.Lock
		if why == "" && g.Paused() {
			why = "paused"
		}
		if why != "" {
			found.add("guests", shutdownProblem(fmt.Sprintf("%s%d", g.Kind, g.ID)), fmt.Sprintf("%s is busy: %s", g, why),
				"no running guest is locked or paused", fmt.Sprintf("%s config %d", g.Kind.Tool(), g.ID))
		}
	}
}

func (s *clusterStop) addCephProblems(found *stopProblems, cephState *ceph.Cluster, policy checks.Policy) {
	f := gates.Facts{Ceph: gates.CephOf(cephState.Status, cephState.Map, cephState.Conf)}
	f.Offline = lists.Filter(s.unreachableNodes, func(node string) bool { return !s.site.Online(node) })
	for _, v := range gates.Decide("", policy, f.CephHealth(gateOptions{})) {
		// Some Ceph problems can never be accepted under their own name. A shutdown must stay possible, so they get a name
		// that the user can accept.
		if v.Stops() && !v.Fault.Acceptable() {
			v.Fault = shutdownProblem("ceph")
		}
		if !v.OK {
			found.add("ceph", v.Fault, "Ceph: "+v.Saw, "a healthy Ceph", "ceph health detail")
		}
	}
}

func (s *clusterStop) undeclaredNodes() []string {
	return lists.Without(s.site.Names(), s.declaredNodes...)
}

func (s *clusterStop) policy(t module.Target) checks.Policy {
	return accept.PolicyOf(t).Ignoring(s.args.Ignore)
}

// shutdownProblem returns a problem that matters only for the stop of a whole cluster, or that only such a stop may
// accept.
func shutdownProblem(subject string) checks.Problem {
	return checks.Problem{Check: "shutdown", Subject: subject}
}

// siteGates returns the site's gate blocks for the reachable nodes. It returns none after a partial stop, which would
// itself make these gates fail.
func (s *clusterStop) siteGates(t module.Target) []module.Gate {
	all := slices.DeleteFunc(t.Rules().Gates(), func(g module.Gate) bool {
		// A gate may take long, so it is not asked if its failure is accepted anyway.
		return slices.Contains(s.unreachableNodes, g.Host) || s.policy(t).Allows(siteGateProblem(g))
	})
	if len(all) == 0 {
		return nil
	}
	// The shutdown record of an earlier stop lists the guests that ran before it.
	stillDown := func(g guest.Guest) bool { return s.record.Has(power.Ran, g.SID()) && !s.runs(g) }
	if len(s.guestsWhere(stillDown)) > 0 {
		t.Warn("", fmt.Sprintf("the site's gates (safety checks) are skipped: guests are still down after the cluster stop of %s",
			s.record.Since()))
		return nil
	}
	return all
}

// checkSiteGates checks the gates in parallel, and returns a refusal for each closed gate.
func checkSiteGates(ctx context.Context, all []module.Gate) module.Refusals {
	parallel := iter.Mapper[module.Gate, *module.Refusal]{MaxGoroutines: len(all)}
	refusals := parallel.Map(all, func(g *module.Gate) *module.Refusal { return refuseClosedSiteGate(ctx, g) })
	return lists.Without(refusals, nil)
}

// refuseClosedSiteGate returns nil if the gate passes.
func refuseClosedSiteGate(ctx context.Context, g *module.Gate) *module.Refusal {
	err := g.Ask(ctx)
	if err == nil {
		return nil
	}
	r := module.Refusal{Saw: err.Error()}
	if own, ok := errors.AsType[*module.Refusal](err); ok {
		r = *own
	}
	r.Host, r.Gate, r.Fix = g.Host, stopGate, ""
	r.Saw = fmt.Sprintf("the gate %q is closed: %s", g.Name, r.Saw)
	return accept.Named(&r, siteGateProblem(*g))
}

// siteGateProblem returns the name by which a user accepts that a gate is closed. ignore = ["gates"] accepts all of them.
func siteGateProblem(g module.Gate) checks.Problem {
	p := shutdownProblem("gate:" + g.Name + ":" + g.Host)
	p.Group = "gates"
	return p
}
