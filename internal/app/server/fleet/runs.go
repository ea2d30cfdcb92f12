package fleet

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
)

const defaultPage, maxPage = 50, 500

// Runs gives a page of the runs of all controllers. It reads no file.
func (f *Fleet) Runs(q RunQuery) RunPage {
	limit := min(cmp.Or(max(q.Limit, 0), defaultPage), maxPage)
	q.Text = strings.ToLower(strings.TrimSpace(q.Text))
	page := RunPage{Runs: []Run{}, ByStatus: map[string]int{}}
	f.index.mu.RLock()
	defer f.index.mu.RUnlock()
	for _, e := range slices.Backward(f.index.entries) {
		if !q.matches(e) {
			continue
		}
		page.Total++
		page.ByStatus[e.Status]++
		switch {
		case q.Before != "" && e.ID >= q.Before:
		case len(page.Runs) < limit:
			page.Runs = append(page.Runs, e.Run)
		default:
			page.Next = page.Runs[limit-1].ID
		}
	}
	return page
}

// PatchRuns are all runs that have ended with results of patching, the newest first.
func (f *Fleet) PatchRuns() (runs []Run) {
	f.index.mu.RLock()
	defer f.index.mu.RUnlock()
	for _, e := range slices.Backward(f.index.entries) {
		if len(e.Patched)+len(e.Unpatched) > 0 {
			runs = append(runs, e.Run)
		}
	}
	return runs
}

func (q *RunQuery) matches(e *entry) bool {
	is := func(wanted, value string) bool { return wanted == "" || wanted == value }
	return e.State != "" && is(q.Site, e.Site) && is(q.Cluster, e.Cluster) && is(q.Runbook, e.Runbook) && is(q.Schedule, e.Schedule) &&
		(is(q.Status, e.Status) || q.Status == string(e.State)) &&
		(strings.Contains(e.text, q.Text) || strings.Contains(strings.ToLower(e.Site), q.Text))
}

func (f *Fleet) runOf(info journal.Info) Run {
	r := Run{
		ID: info.ID, Site: f.sites.of(info.Files, info.Lab), Cluster: info.Cluster, Runbook: info.Runbook, Command: info.Command, Schedule: info.Schedule,
		By: info.By(), State: info.State, Status: info.Status(), Created: info.Created, Lab: info.Lab, Remote: info.Remote != nil && !info.Remote.Diverged,
	}
	r.OldLab = info.OldLab
	r.Rollbacks = info.Rollbacks
	r.Rollback = info.RollbackLabel()
	r.Upgraded = info.Rollbacks.Remaining(info.Upgraded())
	if info.Ended != nil {
		r.Duration, r.Elapsed, r.Changes = info.Ended.Duration, info.Elapsed(), info.Ended.Changes
		r.Began, r.RejectedBy = info.Ended.Began, info.Ended.RejectedBy
		r.Unpatched, r.Patched = info.Ended.Unpatched, info.Ended.Patched
	}
	if info.State != journal.Running {
		return r
	}
	r.ResumeWait = f.store.ResumeWait(info.ID)
	if c, cancelled := f.store.Cancellation(info.ID); cancelled && !c.HandOver && info.Remote == nil {
		r.Status, r.Cancellation = StatusStopping, c
		return r
	}
	if q, waits := f.store.Waiting(info.ID); waits {
		r.Status, r.Question = StatusWaiting, &Question{ID: q.ID(), Block: q.Block, Host: q.Host, Since: q.Since, Releases: q.Releases}
		r.Question.Asks = q.Asks
		r.Question.SoFar = q.SoFar
	}
	return r
}

// Run reads the present state of a run. id must be whole.
func (f *Fleet) Run(id string) (RunDetail, error) {
	w, err := f.follower(id)
	if err != nil {
		return RunDetail{}, err
	}
	return f.withQuestion(f.withReplacement(w.snapshot().Run)), nil
}

// RunPlan is the plan that was approved for a run.
func (f *Fleet) RunPlan(id string) (*engine.Plan, error) {
	if _, err := f.store.Info(id); err != nil {
		return nil, f.public(err)
	}
	file, err := os.Open(f.store.PlanFile(id))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fail(ErrNotFound, "this controller has no plan of run %s", id)
	}
	if err != nil {
		return nil, f.public(err)
	}
	defer func() { _ = file.Close() }()
	plan, err := engine.LoadPlan(file)
	return plan, f.public(err)
}
