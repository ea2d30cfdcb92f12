package controller

import (
	"path"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A rolling block inherits obligations, such as a pending approval or an unfinished soak, from one earlier run: its
// predecessor. This file finds that run in the local journals. It is the newest run that
//
//  1. worked on the same machines, and not as a rehearsal;
//  2. had the same block; and
//  3. did some work: a run that was refused must not hide the obligations of the run before it.
//
// A resumed run has already inherited once, so only the runs that have started since then count.

// findEarlierObligations returns the obligations that the current run inherits, in the order of blocks.
func findEarlierObligations(store *journal.Store, current journal.Meta, blocks []*engine.Rolling) ([]event.Inherited, error) {
	runs, err := store.List()
	if err != nil {
		return nil, err
	}
	runs = slices.DeleteFunc(runs, func(r journal.Info) bool {
		return r.ID == current.ID || r.Command == "rehearse" || !sameMachines(r.Meta, current) || fulfillsNoObligation(r.Meta)
	})
	slices.SortStableFunc(runs, func(a, b journal.Info) int { return lastStart(b.Meta).Compare(lastStart(a.Meta)) })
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
	}
	return all, nil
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

// fulfillsNoObligation reports whether a run fails condition 3. Either it ended before its first task, or it was restricted
// to some hosts or tasks and succeeded without a change.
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
		o.Unclosed = o.Unclosed && hasWorkAfterHost(b)
		needsApproval := o.First || o.RejectedBy != "" // the run stopped after its first host, or a person rejected a host
		soaking := !o.SoakSince.IsZero()
		if needsApproval || soaking || o.Unclosed {
			inherited = append(inherited, o)
		}
	}
	return inherited
}
