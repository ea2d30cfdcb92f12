package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

// A script runs twice: as a preview, which gives the plan that the user approves, and then for real. The second pass
// may take another path, so each of its tasks needs an approval. The first rule that applies decides:
//
//  1. If the user has approved everything in advance, the task runs.
//  2. If the approved plan showed its changes, it runs.
//  3. If a person is at the terminal, that person decides.
//  4. If the plan warned that it was incomplete, the task runs, unless it alters a change that was shown as certain.
//  5. Otherwise the task fails.
//
// A script that is approved step by step has no preview, so rules 2 and 4 do not apply to it.
//
// The approved plan works as a checklist, with one entry for each task and host, which consumeApproved ticks off. "was" is such
// an entry, and "now" is one that the run has just planned. stemOf turns a task's path into its stem; see checklistEntry.

// approveChanges returns an error unless a script's task may make the changes in p. call is the script call that created
// the task, or nil.
func (s *scriptRun) approveChanges(ctx context.Context, p *engine.Plan, call *replay.Call) error {
	s.asking.Lock()
	defer s.asking.Unlock()
	previewed := s.approvedPlan != nil
	if previewed {
		s.approvedPlan.limitBlocks(p) // under every rule, work on no more hosts at once than the plan showed
	}
	if s.approvedAll || s.req.approvesAnyPlan() {
		return nil
	}
	if !previewed {
		if s.canAskForApproval() {
			return s.ask(ctx, p)
		}
		return errors.New("no terminal to ask for approval; use --auto-approve, or --check to preview the changes")
	}
	task := checklistEntries(p, s.stemOf)
	if call != nil {
		for i := range task {
			task[i].argsDigest = call.Digest
		}
	}
	unshown := s.approvedPlan.consumeApproved(task)
	switch {
	case len(unshown) == 0:
		return nil
	case s.canAskForApproval():
		return s.ask(ctx, p)
	case s.approvedPlan.incomplete && !s.approvedPlan.replacesCertainChange(task):
		return nil
	}
	return &engine.StaleError{Differences: unshown}
}

// canAskForApproval reports whether the run has a terminal, and does not share it with the runs of other clusters.
func (s *scriptRun) canAskForApproval() bool {
	inForeground := s.detacher == nil
	return s.c.Prompter != nil && inForeground && !s.req.inCombinedPlan
}

// ask prompts for the approval of one task. The user may also approve all further tasks, which sets s.approvedAll.
func (s *scriptRun) ask(ctx context.Context, p *engine.Plan) error {
	if s.approvedPlan != nil {
		s.warn("the script is about to make a change that was not in its plan")
	}
	return s.c.View.Suspend(func() (err error) {
		s.approvedAll, err = s.c.Prompter.ApproveTask(ctx, p)
		return err
	})
}

// approvesAnyPlan reports whether the approval was given in advance, rather than for a plan that somebody has read.
func (r Request) approvesAnyPlan() bool {
	// A command for several clusters saves its plans only internally, so nobody has read those.
	appliesReviewedPlan := r.Saved != nil && !r.combinedPlanApproved
	return r.AutoApprove && !appliesReviewedPlan
}

// checklist holds the approved changes that the run has not made yet.
type checklist struct {
	remaining  []checklistEntry
	blocks     []engine.BlockPlan // the rolling blocks
	incomplete bool               // the plan has warned that the run may make further changes
	// calls says, by task path, how certain the plan was that the script would make the call.
	calls map[string]plannedCall
	// clockReadings are the clock values that the script has read in the plan. The run gets the same values.
	clockReadings []replay.Entry
}

// checklistEntry is what one task does on one host.
type checklistEntry struct {
	path string
	// stem is the path without the number that tells repeated tasks apart: "job/file" for "job/file-2". Tasks are matched
	// by stem, because parallel functions may be numbered differently in the run.
	stem       string
	argsDigest string // of the arguments that the script has passed
	engine.HostPlan
}

// forAllHosts reports whether h is the single entry of a task whose whole planning was deferred to the run.
func (h checklistEntry) forAllHosts() bool { return h.Host == "" }

func newChecklist(p *engine.Plan, stemOf func(string) string, readings []replay.Entry) *checklist {
	return &checklist{remaining: checklistEntries(p, stemOf), blocks: p.Blocks, incomplete: len(p.Incomplete) > 0, clockReadings: readings}
}

// consumeApproved removes a task's changes from the approved list, and returns those that the plan did not show. A
// command that was shown once may run once.
func (s *checklist) consumeApproved(task []checklistEntry) (unshown []string) {
	for _, now := range task {
		i := slices.IndexFunc(s.remaining, func(was checklistEntry) bool { return was.covers(now) })
		switch {
		case i < 0:
			unshown = append(unshown, now.describe()...)
		case !s.remaining[i].forAllHosts(): // otherwise the next host needs the entry too
			s.remaining = slices.Delete(s.remaining, i, i+1)
		}
	}
	return unshown
}

// covers reports whether the approved entry h is the same task as now, covers its changes, and has the same commands and new values.
func (h checklistEntry) covers(now checklistEntry) bool {
	if !h.sameTask(now) || !h.Covers(now.Changes) {
		return false
	}
	for _, c := range now.Changes {
		shown, found := lists.Find(h.Changes, func(was module.Change) bool { return was.ID == c.ID })
		shownExactly := found && shown.Predicted == "" // a forecast promises no values
		if shownExactly && describeEffect(shown) != describeEffect(c) {
			return false
		}
	}
	return true
}

func (h checklistEntry) sameTask(now checklistEntry) bool {
	return h.stem == now.stem && h.argsDigest == now.argsDigest && (h.forAllHosts() || (h.Host == now.Host && h.Item == now.Item))
}

// describeEffect is the command of a change, or else its new values.
func describeEffect(c module.Change) string {
	if isCommand := c.Impact.Opaque; isCommand {
		return c.Text()
	}
	if c.Varies { // such as an estimate, which differs from plan to plan
		return ""
	}
	after, _ := json.Marshal(c.After) // a module must show values that JSON can hold
	return string(after)
}

// limitBlocks caps the parallelism of rolling blocks at the approved value, because the run plans each block again.
func (s *checklist) limitBlocks(p *engine.Plan) {
	for i, now := range p.Blocks {
		for _, shown := range s.blocks {
			if shown.Name == now.Name && shown.Limit > 0 {
				p.Blocks[i].Limit = min(shown.Limit, now.AtOnce)
			}
		}
	}
}

// checklistEntries flattens a plan into checklist entries. Work that can only be planned during the run (Deferred) gets an
// entry without changes. A prompt to the user (Change.Asks) needs no approval, and is left out.
func checklistEntries(p *engine.Plan, stemOf func(path string) string) (all []checklistEntry) {
	for _, t := range p.Tasks {
		if t.Deferred != "" {
			all = append(all, checklistEntry{t.Step, stemOf(t.Step), t.Call, engine.HostPlan{Deferred: t.Deferred, Code: t.Code}})
		}
		for _, h := range t.Hosts {
			h.Changes = slices.DeleteFunc(slices.Clone(h.Changes), func(c module.Change) bool { return c.Asks })
			if len(h.Changes) > 0 || h.Deferred != "" {
				all = append(all, checklistEntry{t.Step, stemOf(t.Step), t.Call, h})
			}
		}
	}
	return all
}

func (h checklistEntry) describe() (lines []string) {
	if h.Deferred != "" {
		return []string{"was not planned: task " + h.stem}
	}
	for _, c := range h.Changes {
		lines = append(lines, fmt.Sprintf("was not planned on %s: %s", c.Host, c.Summary))
	}
	return lines
}

// replacesCertainChange reports whether a script's task alters a change that the approved plan showed as certain.
//
// An incomplete plan warns that the script may do more than it shows, so its approval covers additional changes. It
// does not cover a substitute: if the plan was sure that the script runs `rm /tmp/a`, the run must not execute
// `rm /tmp/b` instead. s.remaining are the approved changes that the run has not made yet.
func (s *checklist) replacesCertainChange(task []checklistEntry) bool {
	for _, now := range task {
		for _, was := range s.remaining {
			if shownAsCertain := s.calls[was.path].Fixed; shownAsCertain && now.replaces(was) {
				return true
			}
		}
	}
	return false
}

// replaces reports whether h is the same task as was, but with other arguments for its command or for the same object.
func (h checklistEntry) replaces(was checklistEntry) bool {
	sameNameAndHost := h.stem == was.stem && h.Host == was.Host
	sameArguments := h.argsDigest == was.argsDigest
	if !sameNameAndHost || sameArguments {
		return false
	}
	for _, old := range was.Changes {
		isCommand := old.Impact.Opaque
		changesSameObject := slices.ContainsFunc(h.Changes, func(c module.Change) bool { return c.ID == old.ID })
		if isCommand || changesSameObject {
			return true
		}
	}
	return false
}
