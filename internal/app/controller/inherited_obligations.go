package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A new run must not bypass what an earlier run was waiting for. For example, if an upgrade stopped while it waited for
// approval after the first node, the next upgrade needs that approval too. Such an item is an obligation of a rolling
// block: an approval, a soak, or the tasks between two hosts.
//
// A run inherits obligations in three steps:
//
//  1. It plans. An empty plan starts no host, so it inherits nothing.
//  2. It reads what the previous run of each block has left, and passes that to the engine.
//  3. If that includes tasks, it plans again, so that the user sees and approves them.

// planWithObligations creates the plan and inherits the obligations of earlier runs.
func (s *session) planWithObligations(ctx context.Context) (*engine.Plan, error) {
	plan, err := s.plan(ctx)
	if err != nil || len(plan.Blocks) == 0 || plan.Script { // a script inherits obligations when it reaches each block
		return plan, err
	}
	blocks := engine.RollingBlocks(s.book.Steps)
	var runWithTasks string
	if !plan.Empty() {
		if runWithTasks, err = s.inheritObligations(ctx, blocks); err != nil {
			return nil, err
		}
	}
	if err := s.recordBlockOrigins(blocks); err != nil {
		return plan, err
	}
	if inheritsTasks := runWithTasks != ""; !inheritsTasks {
		return plan, nil
	}
	if s.req.Saved != nil {
		return nil, Fail(engine.ExitRefused,
			fmt.Errorf("run %s has unfinished tasks that run between one host and the next. A saved plan does not include these tasks\n"+
				"Fix: pxrun resume %[1]s%s, or apply the runbook without a saved plan", runWithTasks, s.c.Hint(s.req)))
	}
	return s.plan(ctx)
}

// recordBlockOrigins records where each rolling block is declared (its Origin), by which later runs recognise the block.
func (s *session) recordBlockOrigins(blocks []*engine.Rolling) error {
	origins := map[string]string{}
	maps.Copy(origins, s.run.Meta().Blocks)
	for _, b := range blocks {
		origins[b.Name] = b.Origin
	}
	if err := s.run.Update(func(m *journal.Meta) { m.Blocks = origins }); err != nil {
		return stateError(err)
	}
	s.mirror.NoteBlocks()
	return nil
}

// inheritObligations passes the pending obligations of the blocks to the engine. If they include tasks between hosts,
// it returns the ID of the run that has left these tasks, and otherwise "".
func (s *session) inheritObligations(ctx context.Context, blocks []*engine.Rolling) (runWithTasks string, err error) {
	byBlock, err := s.readObligations(ctx, blocks)
	if err != nil {
		return "", fmt.Errorf("cannot read the unfinished tasks of the previous run: %w", err)
	}
	for i, inherited := range byBlock {
		if !hasObligations(inherited) {
			continue
		}
		hasTasksBetweenHosts := len(blocks[i].Between) > 0
		if hasTasksBetweenHosts && slices.ContainsFunc(inherited.Terms, awaitsWorkAfterHost) {
			runWithTasks = inherited.From
		}
		if err := s.engine.Owe(ctx, inherited); err != nil {
			return "", err
		}
	}
	return runWithTasks, nil
}

// readObligations returns the pending obligations of each block. The previous run may belong to another controller,
// whose journal must first be pulled from the nodes. That costs time, so it is done only if there is a reason.
func (s *session) readObligations(ctx context.Context, blocks []*engine.Rolling) ([]event.Inherited, error) {
	store, err := s.c.Store()
	if err != nil {
		return nil, err
	}
	nodes := records.Nodes{Site: s.doc.Site, Hosts: s.run.History().Hosts, Connect: s.mirror.Conn}
	if s.book.Cluster != nil {
		nodes.Hosts = s.book.Cluster.Nodes
	}
	if s.mayLackObligations(store, blocks) {
		if err := s.c.warnIfInconclusive(s.pullRecords(ctx, nodes, matchRunIDs())); err != nil { // only the records that every pull copies
			return nil, err
		}
	}
	all, err := findEarlierObligations(store, s.run.Meta(), blocks)
	if err != nil || !slices.ContainsFunc(all, hasObligations) {
		return all, err
	}
	// There are obligations, but a later run of another controller may have fulfilled them. Pull such runs, and look again.
	sourceRuns := lists.Map(lists.Filter(all, hasObligations), func(o event.Inherited) string { return o.From })
	oldestSource := slices.Min(sourceRuns) // IDs sort by time
	isLater := func(id string) bool { return id > oldestSource }
	if err := s.c.warnIfInconclusive(s.pullRecords(ctx, nodes, isLater)); err != nil {
		return nil, err
	}
	return findEarlierObligations(store, s.run.Meta(), blocks)
}

// mayLackObligations reports whether the nodes may know of obligations that the local store does not have. Each node
// lists the runs that may have left something pending in its first response to this run. s.mirror keeps these lists.
func (s *session) mayLackObligations(store *journal.Store, blocks []*engine.Rolling) bool {
	if nodesHaveNewerRecords := len(s.mirror.Unsettled(store)) > 0; nodesHaveNewerRecords {
		return true
	}
	noNodeHasResponded := !s.mirror.Asked()
	return noNodeHasResponded && slices.ContainsFunc(blocks, canLeaveObligations)
}

func canLeaveObligations(b *engine.Rolling) bool {
	asksForApproval := b.Pause == engine.AfterFirst || b.Pause == engine.BeforeHost
	return asksForApproval || hasWorkAfterHost(b)
}

// hasWorkAfterHost reports whether a soak or further tasks follow the work on each host.
func hasWorkAfterHost(b *engine.Rolling) bool { return b.Soak > 0 || len(b.Between) > 0 }

// awaitsWorkAfterHost reports whether the soak or the tasks that follow the obligation's host are unfinished.
func awaitsWorkAfterHost(o event.Obligation) bool { return o.Unclosed }

func hasObligations(inherited event.Inherited) bool { return len(inherited.Terms) > 0 }
