package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller/records"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// A new run must not bypass what an earlier run was waiting for. Such an item is an obligation of a rolling block: an approval, a
// soak, the tasks between two hosts, or a failed check. An empty plan starts no host, so it inherits only if the site has gates or
// hooks that may have failed. A run that inherits tasks plans again, so that the user sees and approves them.
//
// A block inherits from its predecessor: the newest run, other than a rehearsal, that had the same block and did some work on the
// same machines. A refused run must not hide the obligations of the run before it. A resumed run has already inherited once, so
// only the runs that have started since then count.

// planWithObligations creates the plan and inherits the obligations of earlier runs.
func (s *session) planWithObligations(ctx context.Context) (*engine.Plan, error) {
	plan, err := s.plan(ctx)
	if err != nil || len(plan.Blocks) == 0 || plan.Script { // a script inherits obligations when it reaches each block
		return plan, err
	}
	blocks := engine.RollingBlocks(s.book.Steps)
	var runWithTasks string
	if !plan.Empty() || slices.ContainsFunc(s.book.Tasks(), func(t *engine.Task) bool { return t.Aside }) {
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
		leavesTasks := func(o event.Obligation) bool { return o.Unclosed && (hasTasksBetweenHosts || o.FailedTask != "") }
		if slices.ContainsFunc(inherited.Terms, leavesTasks) {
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

func hasObligations(inherited event.Inherited) bool { return len(inherited.Terms) > 0 }

// listPredecessors returns the other runs that did some work on the same machines, newest first.
func listPredecessors(store *journal.Store, current journal.Meta) ([]journal.Info, error) {
	runs, err := store.List()
	runs = slices.DeleteFunc(runs, func(r journal.Info) bool {
		return r.ID == current.ID || r.Command == "rehearse" || !sameMachines(r.Meta, current) || fulfillsNoObligation(r.Meta)
	})
	slices.SortStableFunc(runs, func(a, b journal.Info) int { return lastStart(b.Meta).Compare(lastStart(a.Meta)) })
	return runs, err
}

// findEarlierObligations returns the obligations that the current run inherits, in the order of blocks.
func findEarlierObligations(store *journal.Store, current journal.Meta, blocks []*engine.Rolling) ([]event.Inherited, error) {
	runs, err := listPredecessors(store, current)
	if err != nil {
		return nil, err
	}
	all := make([]event.Inherited, len(blocks))
	for i, b := range blocks {
		candidates := runs
		// Meta.Blocks gets its entry for a block only when the run has inherited for that block.
		if inheritedBefore := current.Blocks[b.Name] != ""; inheritedBefore {
			candidates = startedSincePreviousProcess(runs, current)
		}
		if all[i], err = obligationsOfPredecessor(store, candidates, b, blocks); err != nil {
			return nil, err
		}
		if all[i], err = withSuspects(store, candidates, b, all[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// withSuspects tells a rollback with gates at which hosts the last upgrade has stopped. A gate that they have closed must not keep
// them from being rolled back.
func withSuspects(store *journal.Store, newestFirst []journal.Info, b *engine.Rolling, own event.Inherited) (event.Inherited, error) {
	if path.Dir(b.Origin) != rollbacks.RunbookName || len(b.Between) == 0 {
		return own, nil
	}
	upgrade := *b
	upgrade.Origin = path.Join(rollbacks.UpgradeRunbook, path.Base(b.Origin))
	left, err := obligationsOfPredecessor(store, newestFirst, &upgrade, nil)
	for _, o := range left.Terms {
		if o.Unclosed {
			own.From = cmp.Or(own.From, left.From)
			own.Terms = append(own.Terms, event.Obligation{Block: b.Name, Host: o.Host, Suspect: true})
		}
	}
	return own, err
}

// closedGatesReader returns readClosedGates for the tasks of a run, which share one read.
func (s *session) closedGatesReader(ctx context.Context) func() ([]string, error) {
	read := sync.OnceValues(func() ([]string, error) { return s.readClosedGates(ctx) })
	turn := make(chan struct{}, 1) // The read uses the network, and waiting for a mutex would stop a simulated clock.
	return func() ([]string, error) {
		turn <- struct{}{}
		defer func() { <-turn }()
		return read()
	}
}

// readClosedGates names the refusals of the other runs, of any runbook, back to the last one that has drained a node.
// Another machine may have made these runs, so their records are pulled first.
func (s *session) readClosedGates(ctx context.Context) (problems []string, _ error) {
	nodes := s.hostsWithRecords()
	nodes.Hosts = records.Hosts(s.doc.Site, s.run.Meta().Cluster)
	everyRun := matchPartialID("")
	if err := s.c.warnIfInconclusive(s.pullRecords(ctx, nodes, everyRun)); err != nil {
		return nil, err
	}
	store, err := s.c.Store()
	if err != nil {
		return nil, err
	}
	runs, err := listPredecessors(store, s.run.Meta())
	for _, r := range runs {
		record, err := store.Load(r.ID)
		if err != nil {
			return nil, err
		}
		ended := record.History.Summary
		problems = append(problems, lists.Map(ended.Refused, func(r *module.Refusal) string { return r.Problem })...)
		if len(ended.Nodes) > 0 {
			break
		}
	}
	return problems, err
}

// startedSincePreviousProcess returns the runs that were started or resumed after the previous process of current began.
func startedSincePreviousProcess(runs []journal.Info, current journal.Meta) []journal.Info {
	current.Resumed = current.Resumed[:max(len(current.Resumed)-1, 0)] // drop the entry of this process
	previousStart := lastStart(current)
	return lists.Filter(runs, func(r journal.Info) bool { return lastStart(r.Meta).After(previousStart) })
}

// obligationsOfPredecessor returns what the newest run that had block b, and that began its tasks, has left for b.
// present are all blocks of the current run.
func obligationsOfPredecessor(
	store *journal.Store, newestFirst []journal.Info, b *engine.Rolling, present []*engine.Rolling,
) (event.Inherited, error) {
	for _, r := range newestFirst {
		names := matchingBlockNames(r.Blocks, b, present)
		if len(names) == 0 {
			continue
		}
		record, err := store.Load(r.ID)
		if err != nil {
			return event.Inherited{}, err
		}
		if record.History.Began {
			return event.Inherited{From: r.ID, Terms: obligationsForBlock(b, names, record.History.Terms)}, nil
		}
	}
	return event.Inherited{}, nil
}

// fulfillsNoObligation reports whether a run cannot be a predecessor. Either it ended before its first task, or it was restricted
// to some hosts or tasks and succeeded without a change.
func fulfillsNoObligation(m journal.Meta) bool {
	if m.Ended == nil { // only its journal can tell
		return false
	}
	if !m.Ended.Began {
		return true
	}
	partial := len(m.Limit)+len(m.Tags)+len(m.SkipTags)+len(m.Only) > 0
	return partial && summary.Succeeded(m.Ended.Status) && m.Ended.Changes == 0
}

// lastStart is the time at which a run was last started or resumed.
func lastStart(m journal.Meta) time.Time {
	if len(m.Resumed) > 0 {
		return m.Resumed[len(m.Resumed)-1].At
	}
	return m.Created
}

// matchingBlockNames returns the names that block b had in another run. origins has that run's blocks by name. An origin
// is a path of the declaring runbook and the block, so it is the same whether the runbook is run directly, as a task or
// from a script. A block of b's runbook that no longer exists is assumed to have been renamed to b.
func matchingBlockNames(origins map[string]string, b *engine.Rolling, present []*engine.Rolling) (names []string) {
	for name, origin := range origins {
		gone := !slices.ContainsFunc(present, func(p *engine.Rolling) bool { return p.Origin == origin })
		sameRunbook := path.Dir(origin) == path.Dir(b.Origin)
		if origin == b.Origin || (gone && sameRunbook) {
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
		o.Block = b.Name
		// Unclosed means that the soak or the tasks between this host and the next are unfinished. That obligation ends if
		// the user has since removed both from the block.
		o.Unclosed = o.Unclosed && (hasWorkAfterHost(b) || o.FailedTask != "")
		needsApproval := o.First || o.RejectedBy != "" // the run stopped after its first host, or a person rejected a host
		soaking := !o.SoakSince.IsZero()
		if needsApproval || soaking || o.Unclosed {
			inherited = append(inherited, o)
		}
	}
	return inherited
}
