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

// A failed function is tested again, because the node may be booting.
const (
	functionRetries = 4
	functionPause   = 15 * time.Second
)

// checkFunctions refuses a node whose API or tools have stopped working during its drain.
func (s *session) checkFunctions(ctx context.Context, node string) unfitNode {
	f := drainrecord.ReadFacts(ctx, node, s.net.Conn)
	if !f.ChangedSinceDrain() {
		return unfitNode{}
	}
	refusals := s.testFunctions(ctx, f)
	if len(refusals) > 0 {
		s.c.View.Info(node + ": waiting for this fault to pass: " + refusals[0].Saw)
	}
	for range functionRetries {
		if len(refusals) == 0 || engine.SystemClock().Sleep(ctx, functionPause) != nil {
			break
		}
		refusals = s.testFunctions(ctx, f)
	}
	return unfitNode{refusals: refusals, permits: startsGuest}
}

// requiredFunctions must work even if their failure is old or accepted. Without pct, a returning container stays down.
func requiredFunctions(r *drainrecord.Record) []string {
	for _, g := range r.Guests {
		if strings.HasPrefix(g.SID, "ct:") && !g.DownWithNode() {
			return []string{"pct"}
		}
	}
	return nil
}

func (s *session) testFunctions(ctx context.Context, f drainrecord.Facts) (refusals module.Refusals) {
	refusal := func(saw, look string) *module.Refusal {
		return &module.Refusal{
			Host: f.Node, Gate: "return " + f.Node + " to service", Saw: saw, Want: "a node whose API and tools work", Look: look,
			Fix: "repair the node, then repeat this command",
		}
	}
	names := function.All()
	if len(f.Record.Servers()) > 0 { // pvestatd may be waiting for a storage server that the release will start
		names = lists.Filter(names, func(name string) bool { return !function.IsReported(name) })
	}
	required := requiredFunctions(f.Record)
	var broken []incident.Incident
	conn, err := s.net.Conn(ctx, f.Node)
	if err == nil {
		broken, err = incident.FindBrokenFunctions(ctx, conn, f.Node, names, required)
	}
	if err != nil {
		return module.Refusals{refusal("cannot test the node's API and tools: "+err.Error(), "systemctl status pveproxy pvedaemon")}
	}
	host, _ := s.doc.Site.Host(f.Node)
	policy := s.c.Accepts(s.doc, Request{Cluster: host.Cluster, Accept: s.req.Accept})
	for _, i := range broken {
		if slices.Contains(required, i.Function) || !policy.Allows(i.Problem()) {
			refusals = append(refusals, accept.Named(refusal(i.What, i.Look), i.Problem()))
		}
	}
	return refusals
}
