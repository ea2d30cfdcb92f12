package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// clusterView is the view of one cluster among several. Each line begins with the cluster's name, and each JSON object is wrapped.
type clusterView struct {
	all   *view
	name  string
	queue event.Flusher // nil until there is a run
	rest  []byte        // of a line; guarded by all.mu
}

func (v *view) cluster(name string) *clusterView {
	return &clusterView{all: v, name: cmp.Or(name, controller.NoCluster)}
}

func (v *view) For(cluster string) controller.View { return v.cluster(cluster) }

// Alone gives the run the live report, below a heading, if a person watches.
func (v *view) Alone(cluster string) controller.View {
	if !v.OutTerminal || v.global.json || v.global.quiet {
		return v.cluster(cluster)
	}
	v.Info("\nCluster " + cluster)
	return aloneView{&view{app: v.app}, v.cluster(cluster)}
}

type aloneView struct {
	*view
	among *clusterView
}

func (v aloneView) Problems(problems diag.List) error { return v.among.Problems(problems) }

func (v *clusterView) Write(p []byte) (int, error) {
	v.all.mu.Lock()
	defer v.all.mu.Unlock()
	v.rest = append(v.rest, p...)
	end := bytes.LastIndexByte(v.rest, '\n') + 1
	var text bytes.Buffer
	for line := range bytes.Lines(v.rest[:end]) {
		if line = line[:len(line)-1]; v.all.global.json {
			fmt.Fprintf(&text, `{"type":"cluster","cluster":%s,"object":%s}`+"\n", strconv.Quote(v.name), line)
		} else if len(line) > 0 {
			fmt.Fprintf(&text, "[%s] %s\n", v.name, line)
		}
	}
	v.rest = v.rest[end:]
	_, err := text.WriteTo(v.all.Out)
	return len(p), err
}

func (v *clusterView) Report(run *journal.Run) event.Sink {
	a := v.all.app
	o := report.Options{Look: a.lookFor(v.name), Level: a.level(), Now: a.Now, Flags: a.stateFlag()}
	if run != nil {
		o.Site = controller.SiteFlags(run.Meta())
	}
	if run != nil {
		o.Logs, o.Started = func(string) string { return run.Dir() }, run.History().Started
		o.Past = pastEvents(run)
		o.EarlierRun = a.earlierRunReader(run.Meta())
		if run.Meta().Command != "rehearse" {
			v.all.mu.Lock()
			a.surviveLostOutput(run)
			v.all.mu.Unlock()
		}
	}
	var sink event.Sink
	switch {
	case a.global.json:
		sink = report.NewJSON(v)
	case a.global.quiet:
		sink = output.Quiet(v, v, o)
	default:
		sink = a.plainSink(v, v, o)
	}
	v.queue = event.Buffered(sink, readerBacklog)
	return v.queue
}

func (v *clusterView) Suspend(f func() error) error {
	if v.queue != nil {
		v.queue.Flush()
	}
	return f()
}

func (v *clusterView) Plan(p *engine.Plan) error {
	if v.all.global.json || v.all.hidesPlans() && p.Blocked() == nil {
		return nil
	}
	return v.Suspend(func() error { return v.all.writePlanTo(v, p) })
}

// Problems leaves out those that another cluster has shown: all read the same files.
func (v *clusterView) Problems(problems diag.List) error {
	v.all.mu.Lock()
	defer v.all.mu.Unlock()
	var fresh diag.List
	for _, p := range problems {
		if !slices.Contains(v.all.told, p.Error()) {
			fresh, v.all.told = append(fresh, p), append(v.all.told, p.Error())
		}
	}
	if len(fresh) == 0 {
		return nil
	}
	return v.all.writeProblems(fresh)
}

func (v *clusterView) Info(text string) {
	if !v.all.global.json && !v.all.global.quiet {
		_ = v.Suspend(func() error { // as for one cluster, a lost line ends nothing
			_, err := fmt.Fprintln(v, report.Clean(v.all.secrets.Redact(text)))
			return err
		})
	}
}

func (v *clusterView) Warn(text string) { v.all.Warn("[" + v.name + "] " + text) }

func (v *view) Plans(parts []*controller.Part) error {
	if v.global.json && v.command != "plan" {
		return nil
	}
	var all []report.ClusterPlan
	for _, p := range parts {
		c := report.ClusterPlan{Row: v.row(p), Plan: p.Plan, Nodes: p.Nodes, Out: p.Code() != exitOK || p.WhyNotRun != ""}
		if c.Out {
			c.Result = "skipped: " + c.Result
		}
		all = append(all, c)
	}
	write := func() error {
		return v.writeClusters(parts, func(w io.Writer, l report.Look) error {
			l.Summary = v.global.quiet && v.command == "plan" && controller.Worst(parts) == exitOK
			return report.Plans(w, parts[0].Request.Runbook, all, l)
		})
	}
	if v.hidesPlans() && controller.Worst(parts) == exitOK {
		v.hiddenPlan = write
		return nil
	}
	return write()
}

// hasNothingToResume reports whether a failed run has rolled its update back, or has finished all its tasks.
func (v *view) hasNothingToResume(run string) bool {
	if run == "" {
		return false
	}
	store, err := v.store()
	if err != nil {
		return false
	}
	info, err := store.Info(run)
	return err == nil && info.Ended != nil && (info.Ended.RolledBack || info.Ended.TasksDone)
}

func (v *view) Outcome(parts []*controller.Part) error {
	hasNews := func(p *controller.Part) bool { return p.Plan == nil && !p.Unplanned || p.Began || p.Ready() }
	if !v.global.json && !slices.ContainsFunc(parts, hasNews) {
		return nil // the plan has said it all
	}
	var rows []report.Row
	for _, p := range parts {
		row := v.row(p)
		switch {
		case p.Request.Rehearsal:
		case p.Ready():
			row.Result, row.Next = "not started", "repeat this command"
		case p.Code() != exitOK && v.hasNothingToResume(p.Run):
			row.Next = "pxrun runs show " + p.Run + v.stateFlag()
		case p.Run != "" && (p.Code() == exitPartly || p.Code() == exitInterrupted):
			row.Next = "pxrun resume " + p.Run + v.stateFlag()
		case p.Code() != exitOK || p.WhyNotRun != "":
			row.Next = "repeat this command"
		}
		rows = append(rows, row)
	}
	if v.global.quiet && !v.global.json && !slices.ContainsFunc(rows, func(r report.Row) bool { return r.Next != "" }) {
		return nil
	}
	title := fmt.Sprintf("Result of %s on %s", parts[0].Request.Runbook, report.Count(len(parts), "cluster"))
	return v.writeClusters(parts, func(w io.Writer, l report.Look) error {
		_, err := fmt.Fprintln(w)
		return errors.Join(err, report.Clusters(w, title, rows, l))
	})
}

// row says where a cluster stands.
func (a *app) row(p *controller.Part) report.Row {
	row := report.Row{Cluster: cmp.Or(p.Request.Cluster, controller.NoCluster), Note: p.Note, Code: p.Code()}
	problems, invalid := errors.AsType[*controller.ProblemsError](p.Err)
	switch {
	case invalid:
		row.Result = problems.Error()
	case p.Err != nil:
		row.Result = explain(p.Err)
	case p.Began:
		row.Result = "done"
	case p.Unplanned:
		row.Result, row.Note = p.Note, ""
	case p.Drift != nil:
		row.Result = report.DriftResult(p.Drift)
	case p.WhyNotRun != "" && p.Code() == exitOK:
		row.Result = p.WhyNotRun
	case p.Plan != nil:
		row.Result = report.PlanResult(p.Plan)
	default:
		row.Result = "not started"
	}
	if row.Result = a.secrets.Redact(row.Result); p.Run != "" {
		row.Result += " (run " + p.Run + ")"
	}
	return row
}

// clustersObject ends the JSON of a command on several clusters.
type clustersObject struct {
	Type     string          `json:"type"` // clusters
	Clusters []clusterObject `json:"clusters"`
}

type clusterObject struct {
	Cluster string `json:"cluster"`
	Exit    int    `json:"exit"`
	Result  string `json:"result"`
	Note    string `json:"note,omitempty"`
	Run     string `json:"run,omitempty"`
}

// writeClusters writes a report about several clusters, or their lines as JSON.
func (v *view) writeClusters(parts []*controller.Part, render func(io.Writer, report.Look) error) error {
	v.flush()
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.global.json {
		object := clustersObject{Type: "clusters"}
		for _, p := range parts {
			row := v.row(p)
			object.Clusters = append(object.Clusters, clusterObject{row.Cluster, row.Code, row.Result, row.Note, p.Run})
		}
		return report.WriteObject(v.Out, object)
	}
	return output.Masked(v.Out, &v.secrets, v.look(), func(w io.Writer, l report.Look) error {
		l.Whole = v.level() >= report.Verbose
		return render(w, l)
	})
}
