package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/changelog"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/sourcegraph/conc/pool"
)

// A command for several clusters has one Part per cluster, with that cluster's request, plan and result. The user sees all plans
// together (PlanMany) and approves them with one answer (AskToApproveMany), before ApplyMany runs them.

// Part holds the request, plan and result for one cluster of a command that works on several clusters.
type Part struct {
	Request Request
	// Note is a short text for the cluster's line in tables, such as its wave.
	Note string
	// Unplanned lists the cluster with its Note, but does not plan it.
	Unplanned bool
	// PlansAtStart means that the cluster will run with a plan that is made when it starts. The approval must cover that.
	PlansAtStart bool
	// Wave is the number of the cluster's wave. A wave must finish before the next one starts.
	Wave int
	// AtOnce is how many clusters of the wave may run together; 0 means one.
	AtOnce int

	// Plan is nil if the cluster was not planned. It may be blocked. Drift is the result of DriftMany.
	Plan  *engine.Plan
	Drift *drift.Report
	Nodes []string
	// WhyNotRun says which other cluster keeps this one from being run.
	WhyNotRun string
	// Began is true once Apply was called, and Run is the run's ID. Err is the error of Apply, or until then of planning.
	Began bool
	Run   string
	Err   error

	saved *SavedPlan // Plan as a saved plan, which binds the cluster's run after the approval
}

// NoCluster is what people read for the part whose Request.Cluster is "": the runbooks that belong to no cluster.
const NoCluster = "other hosts"

// ManyView is a View that can show several clusters together.
type ManyView interface {
	// For returns the view of a cluster that is worked on in parallel with others. Its lines name the cluster.
	For(cluster string) View
	// Alone returns the view of a cluster that has the terminal to itself.
	Alone(cluster string) View
	// Plans shows the plans of all clusters together.
	Plans(parts []*Part) error
	// Outcome shows the result of each cluster.
	Outcome(parts []*Part) error
}

// LoadCache is shared when one command loads the site several times. It caches secrets, so that none is asked for twice,
// and fixes timestamp(), whose change would make each plan stale.
type LoadCache struct {
	Time     time.Time
	secrets  runbooks.KeptSecrets
	warnings sync.Map // the texts that were shown
}

// ReadSecretsOnce sets LoadCache. Call it before the controller is used by several goroutines.
func (c *Controller) ReadSecretsOnce() {
	if c.LoadCache == nil {
		c.LoadCache = &LoadCache{Time: c.Now()}
	}
}

// For returns a copy of c for a cluster that is worked on in parallel with others. Its output lines name the cluster.
func (c *Controller) For(cluster string) *Controller { return c.withClusterView(ManyView.For, cluster) }

// Alone returns a copy of c for a cluster that has the terminal to itself.
func (c *Controller) Alone(cluster string) *Controller {
	return c.withClusterView(ManyView.Alone, cluster)
}

func (c *Controller) withClusterView(choose func(ManyView, string) View, cluster string) *Controller {
	one := *c
	if v, ok := c.View.(ManyView); ok {
		one.View = choose(v, cluster)
	}
	return &one
}

// Code is the exit status of the cluster by itself.
func (p *Part) Code() int {
	switch {
	case p.Began || p.Err != nil:
		return ExitCode(p.Err)
	case p.Drift != nil:
		return p.Drift.ExitCode()
	case p.Plan != nil:
		return p.Plan.ExitCode(false)
	}
	return engine.ExitDone
}

// Ready reports whether the cluster has a plan with changes that is neither blocked nor on hold.
func (p *Part) Ready() bool {
	return p.shouldRun() && !p.Plan.Empty()
}

// shouldRun reports whether the cluster gets a run. A script runs even without changes, because it may print output.
func (p *Part) shouldRun() bool {
	return !p.Began && p.hasApplicablePlan() && (p.Plan.Script || !p.Plan.Empty())
}

// hasApplicablePlan reports whether the cluster was planned without a problem, and no other cluster holds it back.
func (p *Part) hasApplicablePlan() bool {
	return p.Plan != nil && p.Code() == engine.ExitDone && p.WhyNotRun == ""
}

// Worst returns the most serious exit code of the parts. As for a single cluster, drift ranks above an unknown state.
func Worst(parts []*Part) int {
	for _, code := range []int{
		engine.ExitRestarting, engine.ExitInterrupted, engine.ExitPartly, engine.ExitChanges, engine.ExitFailed, engine.ExitInvalid,
		engine.ExitRefused, engine.ExitUnreachable, engine.ExitLeft,
	} {
		if slices.ContainsFunc(parts, func(p *Part) bool { return p.Code() == code }) {
			return code
		}
	}
	return engine.ExitDone
}

// ReadMany calls read in parallel for all parts that are not Unplanned, and stores each error in its part. It fails only
// if it is interrupted, or if all clusters report the same invalid input.
func (c *Controller) ReadMany(ctx context.Context, parts []*Part, read func(one *Controller, p *Part) error) error {
	c.ReadSecretsOnce()
	parts = slices.DeleteFunc(slices.Clone(parts), func(p *Part) bool { return p.Unplanned })
	all := *c
	all.sharedLoader = runbooks.Shared(ctx) // the parts share the work of loading the site
	var reading sync.WaitGroup
	for _, p := range parts {
		reading.Go(func() { p.Err = read(all.For(p.Request.Cluster), p) })
	}
	reading.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return commonInputError(parts)
}

// commonInputError returns the error of the parts if all have rejected the input with the same message, and otherwise nil.
func commonInputError(parts []*Part) error {
	if len(parts) == 0 {
		return nil
	}
	for _, p := range parts {
		if p.Code() != engine.ExitInvalid || p.Err.Error() != parts[0].Err.Error() {
			return nil
		}
	}
	return parts[0].Err
}

// DriftMany checks the clusters for drift in parallel, and leaves each report in its part.
func (c *Controller) DriftMany(ctx context.Context, parts []*Part, undeclared bool) error {
	return c.ReadMany(ctx, parts, func(one *Controller, p *Part) (err error) {
		p.Drift, err = one.DriftOfOne(ctx, p.Request, undeclared, NewInterrupts())
		return err
	})
}

// PlanMany plans the clusters in parallel and shows a combined plan. The problem of a single cluster is stored in its
// part, not returned.
func (c *Controller) PlanMany(ctx context.Context, parts []*Part, signals *Interrupts) error {
	signals.SetWorking(false) // plans change nothing, so an interrupt simply ends ctx
	changelogs := changelog.NewReader(changelogTimeout)
	planned := lists.Map(lists.Filter(parts, func(p *Part) bool { return !p.Unplanned }), func(p *Part) string { return p.Request.Cluster })
	for _, p := range parts {
		p.Request.otherClusters = lists.Without(planned, p.Request.Cluster)
	}
	err := c.ReadMany(ctx, parts, func(one *Controller, p *Part) error { return one.planPart(ctx, p, changelogs) })
	if err != nil {
		return err
	}
	holdLaterWaves(parts)
	if v, ok := c.View.(ManyView); ok {
		err = v.Plans(parts)
	}
	if err == nil && slices.ContainsFunc(parts, func(p *Part) bool { return p.Request.Changelogs }) {
		return c.showChangelogs(changelogs)
	}
	return err
}

// planPart plans one cluster, and stores the plan in p.
func (c *Controller) planPart(ctx context.Context, p *Part, changelogs *changelog.Reader) (err error) {
	whileConnected := func(s *session, plan *engine.Plan) (err error) {
		if s.book.Cluster != nil {
			p.Nodes = s.book.Cluster.Nodes
		}
		if p.Request.Changelogs {
			changelogs.Read(ctx, UpdatesOf(plan), s.net.Conn)
		}
		p.saved, err = s.saveInMemory(plan) // a saved plan without a file, which binds the cluster's run
		return err
	}
	p.Request.inCombinedPlan = true
	p.Plan, err = c.planAndSave(ctx, p.Request, NewInterrupts(), whileConnected)
	return err
}

// holdLaterWaves holds back each cluster that follows a wave with a failed or refused plan.
func holdLaterWaves(parts []*Part) {
	for _, p := range parts {
		if p.Plan != nil && p.Plan.Empty() { // nothing to hold
			continue
		}
		failedEarlier := func(q *Part) bool { return q.Wave < p.Wave && q.Code() != engine.ExitDone }
		if failed, ok := lists.Find(parts, failedEarlier); ok {
			p.WhyNotRun = cmp.Or(p.WhyNotRun, fmt.Sprintf("held by %s, which is in an earlier wave", failed.Request.Cluster))
		}
	}
}

// AskToApproveMany asks for one approval of all plans from PlanMany, unless there is nothing to do. Apply then follows each
// part's plan without asking again.
func (c *Controller) AskToApproveMany(ctx context.Context, parts []*Part) error {
	if slices.ContainsFunc(parts, (*Part).needsApproval) {
		if c.Prompter == nil {
			return errNoApproval
		}
		if err := c.View.Suspend(func() error { return c.Prompter.ApprovePlan(ctx) }); err != nil {
			return err
		}
	}
	for _, p := range parts {
		if p.PlansAtStart || p.hasApplicablePlan() {
			p.Request.combinedPlanApproved, p.Request.Saved = true, p.saved
		}
	}
	return nil
}

// needsApproval reports whether a person must approve the part: it has changes now (Ready), or it will be planned and
// run later by the same command (PlansAtStart).
func (p *Part) needsApproval() bool { return (p.Ready() || p.PlansAtStart) && !p.Request.AutoApprove }

var errNoApproval = Invalid("no terminal to ask for approval.\nUse --auto-approve")

// ApplyMany plans the clusters, asks once, and applies each plan in an ordinary run, wave by wave. After a failure, an
// incident or an interrupt no further cluster begins.
func (c *Controller) ApplyMany(ctx context.Context, parts []*Part, signals *Interrupts) error {
	if !parts[0].Request.AutoApprove && c.Prompter == nil {
		return errNoApproval
	}
	if err := c.PlanManyToApply(ctx, parts, signals); err != nil {
		return err
	}
	if err := c.AskToApproveMany(ctx, parts); err != nil {
		return err
	}
	incidents, err := c.newIncidentGate(ctx, parts)
	if err != nil {
		return err
	}
	defer incidents.close()
	fan := signals.Fan()
	defer fan.Close()
	runner := &waveRunner{controller: c, incidents: incidents, fan: fan}
	for _, todo := range inStages(lists.Filter(parts, (*Part).shouldRun)) {
		for len(todo) > 0 {
			wave := lists.Filter(todo, func(p *Part) bool { return p.Wave == todo[0].Wave })
			todo = todo[len(wave):] // the parts are sorted by wave
			runner.applyWave(ctx, wave)
		}
	}
	return c.Outcome(parts)
}

// inStages puts a cluster after those whose changes it awaits, as a storage server's shutdown awaits that of its clients.
func inStages(parts []*Part) [][]*Part {
	work := lists.Map(parts, func(p *Part) (changes []module.Change) {
		for _, task := range p.Plan.Tasks {
			for _, host := range task.Hosts {
				changes = append(changes, host.Changes...)
			}
		}
		return changes
	})
	return lists.Map(module.Stages(work), func(stage []int) []*Part { return lists.Map(stage, func(i int) *Part { return parts[i] }) })
}

// waveRunner has the state that the runs of one ApplyMany share.
type waveRunner struct {
	controller *Controller
	incidents  *incidentGate // holds a cluster back if an updated cluster has an incident
	fan        *Fan          // passes interrupts on to every run
	failed     atomic.Bool   // a cluster has failed or was held, so no further cluster begins
}

// applyWave applies the clusters of one wave, up to AtOnce at a time, and waits for all of them.
func (w *waveRunner) applyWave(ctx context.Context, wave []*Part) {
	atOnce := min(max(wave[0].AtOnce, 1), len(wave))
	controllerFor := w.controller.For // its output lines name the cluster
	if atOnce == 1 {
		controllerFor = w.controller.Alone // it has the terminal to itself
	}
	running := pool.New().WithMaxGoroutines(atOnce)
	for _, p := range wave {
		running.Go(func() { w.applyCluster(ctx, p, controllerFor) })
	}
	running.Wait()
}

// applyCluster applies the plan of one cluster if it may still begin, and stores the outcome in p.
func (w *waveRunner) applyCluster(ctx context.Context, p *Part, controllerFor func(cluster string) *Controller) {
	if w.failed.Load() || w.fan.Interrupted() || ctx.Err() != nil {
		return
	}
	if reason := w.incidents.checkCanStart(ctx, p.Request.Cluster); reason != "" {
		p.Err = Fail(engine.ExitRefused, errors.New("held: "+reason))
		w.failed.Store(true)
		return
	}
	p.Err = w.fan.Run(ctx, func(ctx context.Context, own *Interrupts) (err error) {
		p.Run, err = controllerFor(p.Request.Cluster).Apply(ctx, p.Request, own)
		return err
	})
	p.Began = true
	if p.Err != nil {
		w.failed.Store(true)
		return
	}
	w.incidents.recordUpdated(ctx, p)
}

// Outcome shows the closing table, and returns the error that ends the command. It is not nil if a cluster is left to do.
func (c *Controller) Outcome(parts []*Part) error {
	if v, ok := c.View.(ManyView); ok {
		if err := v.Outcome(parts); err != nil {
			c.View.Warn(err.Error()) // the exit status describes the clusters
		}
	}
	code := Worst(parts)
	someChanged := slices.ContainsFunc(parts, func(p *Part) bool { return p.Began && p.Err == nil && p.Plan != nil && !p.Plan.Empty() })
	meansNothingChanged := slices.Contains([]int{engine.ExitFailed, engine.ExitInvalid, engine.ExitRefused, engine.ExitUnreachable}, code)
	switch {
	case code == engine.ExitDone && slices.ContainsFunc(parts, (*Part).Ready):
		code = engine.ExitInterrupted // nothing has failed, yet a plan was not applied: an interrupt came between two runs
	case someChanged && meansNothingChanged:
		code = engine.ExitPartly
	}
	return Exit(code)
}
