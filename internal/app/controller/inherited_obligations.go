package controller

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/records"
)

// A new run must not bypass what an earlier run was waiting for. For example, if an upgrade stopped while it waited for
// approval after the first node, the next upgrade needs that approval too. Such an item is an obligation: an approval,
// a rejection, a soak (a time of observation), or the tasks between two hosts. Obligations belong to a rolling block,
// which is recognised across runs by its Origin. Inherited.Terms lists the obligations of one block. An obligation is
// Unclosed if the soak or the tasks that follow its host are not finished.

// planWithObligations creates the plan and inherits the obligations of earlier runs. It plans a second time if the
// obligations include tasks.
func (s *session) planWithObligations(ctx context.Context) (*engine.Plan, error) {
	plan, err := s.plan(ctx)
	if err != nil || len(plan.Blocks) == 0 || plan.Script { // a script inherits obligations when it reaches each block
		return plan, err
	}
	blocks, tasksOf := engine.RollingBlocks(s.book.Steps), ""
	if !plan.Empty() {
		if tasksOf, err = s.inheritObligations(ctx, blocks); err != nil {
			return nil, err
		}
	}
	if err := s.recordBlockOrigins(blocks); err != nil {
		return plan, err
	}
	if inheritsTasks := tasksOf != ""; !inheritsTasks {
		return plan, nil
	}
	if s.req.Saved != nil {
		return nil, Fail(engine.ExitRefused,
			fmt.Errorf("run %s has unfinished tasks that run between one host and the next. A saved plan does not include these tasks\n"+
				"Fix: pxrun resume %[1]s%s, or apply the runbook without a saved plan", tasksOf, s.c.Hint(s.req)))
	}
	return s.plan(ctx)
}

// recordBlockOrigins records the origins of rolling blocks, for later runs.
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

// inheritObligations passes to the engine what the runbook's previous run on the cluster left pending. tasksOf is the
// ID of a run with pending tasks between hosts, or "".
func (s *session) inheritObligations(ctx context.Context, blocks []*engine.Rolling) (tasksOf string, err error) {
	all, err := s.readObligations(ctx, blocks)
	if err != nil {
		return "", fmt.Errorf("cannot read the unfinished tasks of the previous run: %w", err)
	}
	for i, inherited := range all {
		if len(inherited.Terms) == 0 {
			continue
		}
		if len(blocks[i].Between) > 0 && slices.ContainsFunc(inherited.Terms, func(o event.Obligation) bool { return o.Unclosed }) {
			tasksOf = inherited.From
		}
		if err := s.engine.Owe(ctx, inherited); err != nil {
			return "", err
		}
	}
	return tasksOf, nil
}

// readObligations returns the pending obligations of each block, from the run records of all controllers.
func (s *session) readObligations(ctx context.Context, blocks []*engine.Rolling) ([]event.Inherited, error) {
	store, err := s.c.Store()
	if err != nil {
		return nil, err
	}
	nodes := records.Nodes{Site: s.doc.Site, Hosts: s.run.History().Hosts, Connect: s.mirror.Conn}
	if s.book.Cluster != nil {
		nodes.Hosts = s.book.Cluster.Nodes
	}
	canLeaveObligations := func(b *engine.Rolling) bool {
		return b.Pause == engine.AfterFirst || b.Pause == engine.BeforeHost || hasWorkAfterHost(b)
	}
	// The nodes list relevant runs in their first answers. If none has answered yet (Asked), the store may be outdated too.
	storeIsOutdated := len(s.mirror.Unsettled(store)) > 0
	if storeIsOutdated || (!s.mirror.Asked() && slices.ContainsFunc(blocks, canLeaveObligations)) {
		if err := s.c.warnIfInconclusive(s.pullRecords(ctx, nodes, matchRunIDs())); err != nil {
			return nil, err
		}
	}
	all, err := findEarlierObligations(store, s.run.Meta(), blocks)
	if err != nil || !slices.ContainsFunc(all, func(o event.Inherited) bool { return len(o.Terms) > 0 }) {
		return all, err
	}
	later := func(id string) bool { // a later run of another controller may have fulfilled them
		return slices.ContainsFunc(all, func(o event.Inherited) bool { return len(o.Terms) > 0 && id > o.From })
	}
	if err := s.c.warnIfInconclusive(s.pullRecords(ctx, nodes, later)); err != nil {
		return nil, err
	}
	return findEarlierObligations(store, s.run.Meta(), blocks)
}

// hasWorkAfterHost reports whether a soak or further tasks follow the work on each host.
func hasWorkAfterHost(b *engine.Rolling) bool { return b.Soak > 0 || len(b.Between) > 0 }

// findEarlierObligations returns, for each block, the obligations of the last run that used the block's runbook on the
// same machines: directly, as a task or from a script. If the current run has had the block before, only newer runs
// count.
func findEarlierObligations(store *journal.Store, current journal.Meta, blocks []*engine.Rolling) ([]event.Inherited, error) {
	runs, err := store.List()
	if err != nil {
		return nil, err
	}
	runs = slices.DeleteFunc(runs, func(r journal.Info) bool {
		return r.ID == current.ID || r.Command == "rehearse" || !sameMachines(r.Meta, current) || fulfillsNoObligation(r.Meta)
	})
	slices.SortStableFunc(runs, func(a, b journal.Info) int { return lastStart(b.Meta).Compare(lastStart(a.Meta)) })
	current.Resumed = current.Resumed[:max(len(current.Resumed)-1, 0)] // lastStart must ignore this process
	all := make([]event.Inherited, len(blocks))
	for i, b := range blocks {
		hadBlock := current.Blocks[b.Name] != "" // an earlier process of this run has inherited from the older runs
		for _, r := range runs {                 // newest first
			if hadBlock && !lastStart(r.Meta).After(lastStart(current)) {
				break
			}
			names := matchingBlockNames(r.Blocks, b, blocks)
			if len(names) == 0 {
				continue
			}
			record, err := store.Load(r.ID)
			if err != nil {
				return nil, err
			}
			if record.History.Began {
				all[i] = event.Inherited{From: r.ID, Terms: obligationsForBlock(b, names, record.History.Terms)}
				break
			}
		}
	}
	return all, nil
}

// fulfillsNoObligation reports whether a run did nothing, or found nothing to change in a part of its runbook.
func fulfillsNoObligation(m journal.Meta) bool {
	if m.Ended == nil { // only its journal can tell
		return false
	}
	if !m.Ended.Began {
		return true
	}
	partial := len(m.Limit)+len(m.Tags)+len(m.SkipTags)+len(m.Only) > 0
	return partial && isSuccess(m.Ended.Status) && m.Ended.Changes == 0
}

func lastStart(m journal.Meta) time.Time {
	if len(m.Resumed) > 0 {
		return m.Resumed[len(m.Resumed)-1].At
	}
	return m.Created
}

// matchingBlockNames returns the names that block b had in another run. A block of the same runbook that no longer
// exists is assumed to have been renamed to b.
func matchingBlockNames(origins map[string]string, b *engine.Rolling, present []*engine.Rolling) (names []string) {
	for name, origin := range origins {
		gone := !slices.ContainsFunc(present, func(p *engine.Rolling) bool { return p.Origin == origin })
		if origin == b.Origin || (gone && path.Dir(origin) == path.Dir(b.Origin)) {
			names = append(names, name)
		}
	}
	return names
}

// obligationsForBlock transfers the pending obligations of another run's named blocks to block b.
func obligationsForBlock(b *engine.Rolling, names []string, terms event.Terms) (inherited []event.Obligation) {
	for _, o := range terms.Owed() {
		if !slices.Contains(names, o.Block) {
			continue
		}
		o.Block, o.Unclosed = b.Name, o.Unclosed && hasWorkAfterHost(b)
		needsApproval := o.First || o.RejectedBy != ""
		soaking := !o.SoakSince.IsZero()
		if needsApproval || soaking || o.Unclosed {
			inherited = append(inherited, o)
		}
	}
	return inherited
}
