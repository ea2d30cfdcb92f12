package web

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

type runsData struct {
	fleet.RunPage
	Query fleet.RunQuery
	// AnyStatus counts what the other filters match.
	AnyStatus fleet.RunPage
	Sites     []fleet.Site
	Clusters  []string
	Filtered  bool
}

// With is the address of the list's first page with one parameter changed.
func (d runsData) With(key, value string) string {
	q := d.Query
	query := url.Values{"q": {q.Text}, "site": {q.Site}, "cluster": {q.Cluster}, "schedule": {q.Schedule}, "status": {q.Status}}
	query.Set(key, value)
	return withQuery("/runs", query)
}

func (p *Pages) runs(r *http.Request) (view, error) {
	get := r.URL.Query().Get
	q := fleet.RunQuery{Text: get("q"), Site: get("site"), Cluster: get("cluster"), Schedule: get("schedule"), Status: get("status"), Before: get("before")}
	d := runsData{RunPage: p.fleet.Runs(q), Query: q, Sites: p.fleet.Sites(), Filtered: q != fleet.RunQuery{}}
	if d.AnyStatus = d.RunPage; q.Status != "" {
		q.Status = ""
		d.AnyStatus = p.fleet.Runs(q)
	}
	if n := d.AnyStatus.ByStatus[fleet.StatusWaiting] + d.AnyStatus.ByStatus[fleet.StatusStopping]; n > 0 { // as the filter counts them
		d.AnyStatus.ByStatus[string(journal.Running)] += n
	}
	for _, s := range d.Sites {
		d.Clusters = append(d.Clusters, s.Clusters...)
	}
	slices.Sort(d.Clusters)
	d.Clusters = slices.Compact(d.Clusters)
	return view{template: "runs", Tab: "runs", Title: "Runs", Data: d}, nil
}

type runData struct {
	fleet.RunDetail
	Report report.PageView
	// Verdict is that of Report, unless the server knows more.
	Verdict string
	Logs    []fleet.HostLog
	Output  fleet.Output
	// Reading is the last of its cluster, which an approval should take into account.
	Reading *fleet.Cluster
	Choices choices
	// Nodes are the states to show. NodesNow says that they are from Reading, and not from the journal.
	Nodes    nodestate.Nodes
	NodesNow bool
	// Down are the guests of its cluster that are down now. Starts say how to start those that a drain has left down.
	Down   guestsDown
	Starts []rollbacks.Way
	// OutageIsOver says that the guests which the run has left down run again.
	OutageIsOver bool
}

// withGuestsDown puts the guests that are down first, on the page of the last run and of each run that has drained a node.
func (d runData) withGuestsDown(now situation) runData {
	hasDrained := len(d.Report.Page.Nodes) > 0
	if !hasDrained && now.lastEnded().ID != d.ID {
		return d
	}
	d.Down = now.Down
	if now.Stopped().ID == d.ID && !d.Choices.RollbackFirst { // a rollback starts them
		d.Starts = d.Nodes.Starts("")
	}
	if len(d.Down) == 0 {
		d.OutageIsOver = d.isOutageOver()
		return d
	}
	d.Report.Outage = ""
	if hasDrained && hasSucceeded(d.Run) && d.ID >= now.lastUpgrade().ID {
		d.Verdict, d.Report.Mark = "The run has ended, but "+d.Down.Headline()+".", "warn"
	}
	return d
}

// isOutageOver reports whether a reading after the run's end shows all guests running that the run has left down.
func (d runData) isOutageOver() bool {
	if d.Report.Outage == "" || d.State == journal.Running || d.Reading == nil || d.Reading.Error != "" {
		return false
	}
	isRunning := func(o summary.Outage) bool {
		return lists.First(d.Reading.Guests, func(g health.Guest) bool { return g.ID == o.ID }).Status == "running"
	}
	down := d.Report.Page.Summary().Down
	return d.Reading.Read.After(d.Report.Page.Ended) && len(lists.Filter(down, isRunning)) == len(down)
}

// Concerns are the problems of Reading, but for notes and for what only tells of this run.
func (d runData) Concerns() []pve.Finding {
	if d.Reading.Error != "" {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.Reading.Report.Findings), func(f pve.Finding) bool {
		return !f.Counts() || (f.Severity == pve.Warning && f.Run == d.ID)
	})
}

// Commanded reports whether the run has commands of its author's own. The output of others, such as apt, is folded.
func (d runData) Commanded() bool {
	return d.Command != "apply" || slices.ContainsFunc(d.Report.Page.Tasks, func(t report.PageTask) bool {
		return t.Module == "command" || t.Module == "script" || t.Module == "lua"
	})
}

// Failed reports whether the page folds the output and the details, which repeat the cause of a failure.
func (d runData) Failed() bool { return hasFailed(d.Run) }

// Summary omits the cause if the page has its full text, as an error or a refusal.
func (d runData) Summary() []string {
	for _, section := range d.Report.Urgent {
		if len(section.Tables) > 0 && section.Tables[0].Fold {
			return d.Report.Summary // a long list of errors is hidden at first
		}
	}
	shown := lists.Map(d.Report.Page.Errors, func(e report.PageMessage) string { return e.Text })
	for _, problem := range d.Report.Problems {
		shown = append(shown, problem.Text)
	}
	return lists.Filter(d.Report.Summary, func(line string) bool {
		return !slices.ContainsFunc(shown, func(text string) bool { return strings.HasSuffix(line, summary.Gist(text)) })
	})
}

// Repeats reports whether an urgent section has only what the page shows above it, or what is over.
func (d runData) Repeats(section string) bool {
	if section == "guests-down" {
		return len(d.Down) > 0 || d.OutageIsOver
	}
	others := d.Report.Page.Errors
	for _, problem := range d.Report.Problems {
		others = lists.Filter(others, func(e report.PageMessage) bool {
			return !strings.HasSuffix(summary.Gist(e.Text), summary.Gist(problem.Text))
		})
	}
	return section == "errors" && d.Report.Page.Remedy != nil && len(others)+len(d.Report.Page.Unknown) == 0
}

func (p *Pages) run(r *http.Request) (view, error) {
	run, err := p.fleet.Run(r.PathValue("run"))
	if err != nil {
		return view{}, err
	}
	page, err := p.fleet.Report(run.ID)
	if err != nil {
		return view{}, err
	}
	output, err := p.fleet.Output(run.ID)
	if err != nil {
		return view{}, err
	}
	logs, err := p.fleet.Logs(run.ID)
	d := runData{RunDetail: run, Report: page.LiveView(), Logs: logs, Output: output}
	var now situation
	if c, err := p.fleet.Cluster(run.Site, run.Cluster); err == nil && !run.OldLab {
		now = p.situationOf(c)
	}
	if !now.Checked.IsZero() {
		d.Reading = &now.Cluster
	}
	d.Choices = now.choicesFor(run)
	d.Nodes = page.Nodes
	open := now.Stopped().ID == run.ID || run.Rollbacks.Unfinished() != "" || d.Choices.Instead.State == journal.Running
	d.NodesNow = open && now.Nodes() != nil && now.Read.After(page.Ended) && run.State != journal.Running
	if d.NodesNow {
		d.Nodes = now.Nodes()
	}
	if d.Choices.Instead.ID != "" || run.ReplacedBy != "" || run.OldLab {
		d.Report = page.WithoutAdvice().LiveView()
	}
	d.Verdict = d.Report.Page.Verdict
	if run.RejectedBy != "" {
		d.Verdict, d.Report.Mark = "The run has stopped because "+run.RejectedBy+" refused to continue. Nothing has failed.", "warn"
		d.Report.Urgent = nil // it would advise fixing a cause
	}
	d = d.withGuestsDown(now)
	v := view{template: "run", Tab: "runs", Title: runStatus(run.Run) + ": " + d.Report.Title, Data: d}
	v.flags = p.fleet.CommandFlags(run.Site, run.Cluster)
	if run.State == journal.Running {
		v.follow = run.ID
	}
	return v, err
}

func (p *Pages) runPlan(r *http.Request) (view, error) {
	run, err := p.fleet.Run(r.PathValue("run"))
	if err != nil {
		return view{}, err
	}
	plan, err := p.fleet.RunPlan(run.ID)
	if err != nil {
		return view{}, err
	}
	return view{template: "run-plan", Tab: "runs", Title: "Plan for " + cmp.Or(run.Runbook, run.Command), static: true, Data: struct {
		Run  fleet.Run
		Plan report.PlanPage
	}{run.Run, report.NewPlanPage(plan)}, flags: p.fleet.CommandFlags(run.Site, run.Cluster)}, nil
}

func (p *Pages) answerRun(r *http.Request, person string) (destination, error) {
	id, question := r.PathValue("run"), r.PostForm.Get("question")
	access.Note(r.Context(), "question", question)
	return answer(r, pathOf("runs", id), func(yes bool) error { return p.fleet.Answer(r.Context(), person, id, question, yes) })
}

func (p *Pages) cancelRun(r *http.Request, person string) (destination, error) {
	id, now := r.PathValue("run"), r.PostForm.Get("now") == "true"
	if now {
		access.Note(r.Context(), "now", "true")
	}
	return destination{path: pathOf("runs", id), notice: cancelled}, p.fleet.Cancel(r.Context(), person, id, now)
}

func (p *Pages) planRollback(r *http.Request, person string) (destination, error) {
	plan, err := p.fleet.PlanRollback(person, r.PathValue("run"))
	if err != nil {
		return destination{path: pathOf("runs", r.PathValue("run"))}, err
	}
	access.Note(r.Context(), "plan", plan.ID)
	return destination{path: pathOf("plans", plan.ID)}, nil
}
