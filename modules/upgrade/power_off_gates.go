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

// This file has the safety checks before the shutdown of a whole cluster (power_off.go). findProblems runs the built-in
// checks, and checkSiteGates runs those that the user has declared in gate blocks. A planned stop refuses every problem
// that the user has not accepted. An emergency stop only warns.

// findProblems returns a verdict for each problem of the nodes, the quorum, the guests and Ceph. The verdict says
// whether policy accepts the problem. Its Gate is the name that the older argument "ignore" uses. cephState and cephErr
// are the result of askCeph.
func (s *clusterStop) findProblems(cephState *ceph.Cluster, cephErr error, policy checks.Policy) []gates.Verdict {
	var found stopProblems
	s.addNodeProblems(&found)
	s.addGuestProblems(&found)
	if cephErr != nil {
		found.add("ceph", shutdownProblem("ceph"), cephErr.Error(), "a healthy Ceph", "ceph -s")
	} else if cephState != nil {
		s.addCephProblems(&found, cephState, policy)
	}
	return gates.Decide("", policy, append(found, s.serverVerdicts()...)...)
}

// stopProblems collects the failed checks before a cluster's stop.
type stopProblems []gates.Verdict

func (all *stopProblems) add(gate string, p checks.Problem, saw, want, checkCommand string) {
	p.Legacy = gate
	*all = append(*all, gates.Verdict{Reading: module.Reading{Gate: gate, Saw: saw, Want: want}, Look: checkCommand, Fault: p})
}

// addNodeProblems adds the nodes that pxrun cannot power off, and a missing quorum.
func (s *clusterStop) addNodeProblems(found *stopProblems) {
	for _, node := range s.unreachableNodes {
		p := pve.OfflineProblem(node)
		if s.site.Online(node) {
			p = pve.ReachableProblem(node)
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
		// A shutdown must stay possible even with a Ceph problem that no upgrade may accept.
		if v.Stops() && !v.Fault.Acceptable() {
			v.Fault = shutdownProblem("ceph")
		}
		if !v.OK {
			found.add("ceph", v.Fault, "Ceph: "+v.Saw, "a healthy Ceph", "ceph health detail")
		}
	}
}

// undeclaredNodes returns the cluster members that the site does not declare.
func (s *clusterStop) undeclaredNodes() []string { return without(s.site.Names(), s.declaredNodes) }

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return slices.Contains(others, n) })
}

func (s *clusterStop) policy(t module.Target) checks.Policy {
	return gatePolicy(t, nil, nil, s.args.Ignore)
}

// shutdownProblem returns a problem that matters only for the stop of a whole cluster, or that only such a stop may
// accept.
func shutdownProblem(subject string) checks.Problem {
	return checks.Problem{Check: "shutdown", Subject: subject}
}

func siteGateProblem(g module.Gate) checks.Problem {
	p := shutdownProblem("gate:" + g.Name + ":" + g.Host)
	p.Legacy = "gates"
	return p
}

// siteGates returns the site's gate blocks for the reachable nodes. It returns none after a partial stop, which would
// itself make these gates fail.
func (s *clusterStop) siteGates(t module.Target) []module.Gate {
	all := slices.DeleteFunc(module.GatesOf(t), func(g module.Gate) bool {
		return slices.Contains(s.unreachableNodes, g.Host) || s.policy(t).Allows(siteGateProblem(g)) // asking may take long
	})
	if len(all) == 0 {
		return nil
	}
	stillDown := func(g guest.Guest) bool { return s.record.Has(power.Ran, g.SID()) && !s.runs(g) }
	if len(s.guestsWhere(stillDown)) > 0 {
		t.Warn("", fmt.Sprintf("the site's gates (safety checks) are skipped: guests are still down after the cluster stop of %s", s.record.Since()))
		return nil
	}
	return all
}

// checkSiteGates checks the gates in parallel, and returns a refusal for each closed gate.
func checkSiteGates(ctx context.Context, all []module.Gate) module.Refusals {
	closed := iter.Mapper[module.Gate, *module.Refusal]{MaxGoroutines: len(all)}.Map(all, func(g *module.Gate) *module.Refusal {
		err := g.Ask(ctx)
		if err == nil {
			return nil
		}
		r := module.Refusal{Saw: err.Error()}
		if said, ok := errors.AsType[*module.Refusal](err); ok {
			r = *said
		}
		r.Host, r.Gate, r.Fix = g.Host, stopGate, ""
		r.Saw = fmt.Sprintf("the gate %q is closed: %s", g.Name, r.Saw)
		return accept.Named(&r, siteGateProblem(*g))
	})
	return slices.DeleteFunc(closed, func(r *module.Refusal) bool { return r == nil })
}
