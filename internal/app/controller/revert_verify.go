package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/inventory"
)

// After `pxrun release` has run its undos, it reads the nodes to verify that they are in service. A remainder is a part
// of a drain that is still in effect, such as a guest that has not returned. If the node still has its drain record,
// the undos were in a lost journal, and releaseOrphan finishes the work. Otherwise a remainder is an error.

// releaseRunbook returns nodes to service by their drain records, and needs no journal.
const releaseRunbook = "release_nodes"

type leftovers struct {
	// left are the temporary changes that are still in effect.
	left []module.Undo
	// orphans are nodes whose drain record has outlived all known undos, because the journal of a run is lost.
	orphans []orphanedDrain
}

type orphanedDrain struct {
	node    inventory.Host
	remains []drainrecord.Remainder
}

func (l *leftovers) add(u module.Undo) {
	if !slices.ContainsFunc(l.left, func(v module.Undo) bool { return v.About == u.About && v.Describe() == u.Describe() }) {
		l.left = append(l.left, u)
	}
}

// verifyRelease reads the drained nodes again. kept are the undos that are still pending, and unfit the nodes that were
// refused. The caller already reports both as failures, so only the other nodes can become orphans or cause an error.
func (s *session) verifyRelease(ctx context.Context, scope releaseScope, kept []event.Pending, unfit unfitNodes) (found leftovers, failed error) {
	for _, p := range kept {
		found.add(p.Left())
	}
	for _, before := range scope.drained {
		if before.Record == nil || ctx.Err() != nil {
			continue
		}
		node, _ := s.doc.Site.Host(before.Node)
		record := *before.Record
		record.Node = node.Name                                                  // a damaged record has no name
		remains, err := record.ReadRemainders(ctx, s.together(node), s.net.Conn) // together lists the nodes of the node's cluster
		switch {
		case unfit.has(node.Name), slices.Contains(subjectsOf(kept), node.Name): // the release has failed already
		case err != nil:
			failed = errors.Join(failed, fmt.Errorf("cannot check whether %s is in service: %w", node.Name, err))
		case len(remains) == 0: // the node is in service
		case drainrecord.ReadFacts(ctx, node.Name, s.net.Conn).Record != nil:
			found.orphans = append(found.orphans, orphanedDrain{node, remains})
		default:
			for _, r := range remains {
				failed = errors.Join(failed, fmt.Errorf("%s, although its undo has run\n  to revert manually, on %s: %s", r.State, node.Name, r.Command))
			}
		}
		for _, r := range remains {
			found.add(module.Undo{Host: node.Name, About: node.Name, Summary: r.State, State: r.State, ByHand: r.Command})
		}
	}
	return found, failed
}

// releaseOrphan returns a node to service for which no journal has the undos.
func (c *Controller) releaseOrphan(ctx context.Context, site Request, orphan orphanedDrain) error {
	name := orphan.node.Name
	states := lists.Map(orphan.remains, func(r drainrecord.Remainder) string { return r.State })
	c.View.Info(fmt.Sprintf("No journal has the undos for these changes: %s. Applying %s to %s.", strings.Join(states, "; "), releaseRunbook, name))
	r := Request{
		Files: site.Files, VarFiles: site.VarFiles, Vars: site.Vars, Lab: site.Lab, Accept: site.Accept,
		Runbook: releaseRunbook, Cluster: orphan.node.Cluster, Limit: []string{name}, AutoApprove: true,
	}
	doc, err := c.Load(ctx, r, WithSecrets)
	if err != nil {
		return err
	}
	if !runbookInfo(doc, releaseRunbook).BuiltIn { // the site's runbook may do anything, so it needs an approval
		return Fail(engine.ExitRefused, fmt.Errorf("%s is still out of service, and the site has its own runbook %s\n"+
			"Fix: pxrun apply %[2]s --limit %[1]s%[3]s", name, releaseRunbook, c.Hint(site)))
	}
	_, err = c.Apply(ctx, r, &Interrupts{})
	return err
}
