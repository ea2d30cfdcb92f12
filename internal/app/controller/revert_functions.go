package controller

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// Before `pxrun release` moves guests back to a node that was changed during its drain, it tests the node's functions:
// its API and tools such as qm and pct. It also looks for hazards, which are new faults that endanger guests. A node
// that fails stays drained, and only the guests that were shut down on it are started.

// functionRetryTimeout is how long a failed test of a node's API or tools is retried, because the node may be booting.
const functionRetryTimeout = time.Minute

// checkFunctions refuses a node whose API or tools have stopped working during its drain, or that endangers its guests.
func (s *session) checkFunctions(ctx context.Context, node string) unfitNode {
	facts := drainrecord.ReadFacts(ctx, node, s.net.Conn)
	if !facts.ChangedSinceDrain() {
		return unfitNode{}
	}
	var refusals module.Refusals
	// An interrupted wait leaves the refusals of the last test.
	_ = incident.Retest(ctx, engine.SystemClock().Sleep, functionRetryTimeout, func(waited time.Duration) (final bool, _ error) {
		refusals, final = s.testNode(ctx, facts)
		if firstTest := waited == 0; firstTest && !final {
			s.c.View.Info(node + ": waiting for this fault to pass: " + refusals[0].Saw)
		}
		return final, nil
	})
	return unfitNode{refusals: refusals, permits: startsGuest}
}

// requiredFunctions lists the tools that must work even if their failure is old or accepted. Without pct, a returning
// container stays down.
func requiredFunctions(r *drainrecord.Record) []string {
	for _, g := range r.Guests {
		if strings.HasPrefix(g.SID, "ct:") && !g.DownWithNode() {
			return []string{"pct"}
		}
	}
	return nil
}

// testNode tests a node once. final says that waiting would not change the verdict.
func (s *session) testNode(ctx context.Context, facts drainrecord.Facts) (refusals module.Refusals, final bool) {
	refusal := func(saw, look string) *module.Refusal {
		return &module.Refusal{
			Host: facts.Node, Gate: "return " + facts.Node + " to service", Saw: saw, Want: "a node whose API and tools work", Look: look,
			Fix: "repair the node, then repeat this command",
		}
	}
	names := function.All()
	if len(facts.Record.Servers()) > 0 { // Skip the tests of pvestatd's reports: it may be waiting for a stopped storage server.
		names = lists.Filter(names, func(name string) bool { return !function.ComesFromReports(name) })
	}
	required := requiredFunctions(facts.Record)
	var broken, hazards []incident.Incident
	conn, err := s.net.Conn(ctx, facts.Node)
	if err == nil {
		progress := incident.ReadProgress(ctx, conn)
		if broken, err = progress.FindBrokenFunctions(ctx, conn, facts.Node, names, required); err == nil {
			hazards, err = progress.FindHazards(ctx, conn, facts.Node, facts.Record.GuestsAwaySince())
		}
	}
	if err != nil {
		return module.Refusals{refusal("cannot test the node's API and tools: "+err.Error(), "systemctl status pveproxy pvedaemon")}, false
	}
	host, _ := s.doc.Site.Host(facts.Node)
	policy := s.c.AcceptedProblems(s.doc, Request{Cluster: host.Cluster, Accept: s.req.Accept})
	for _, i := range broken {
		if slices.Contains(required, i.Function) || !policy.Allows(i.Problem()) {
			refusals = append(refusals, accept.Named(refusal(i.What, i.Look), i.Problem()))
		}
	}
	hazards = slices.DeleteFunc(hazards, func(i incident.Incident) bool { return policy.Allows(i.Problem()) })
	for _, i := range hazards {
		r := refusal(i.What, i.Look)
		r.Want = "no new incident that endangers guests"
		r.Fix = "repair the node, then repeat this command and accept the incident"
		refusals = append(refusals, accept.Named(r, i.Problem()))
	}
	mayRecover := len(refusals) > 0 && len(hazards) == 0 // a tool may work after the boot, but a hazard stays
	return refusals, !mayRecover
}
