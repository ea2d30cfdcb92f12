package controller

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/runbooks"
)

// A command for several clusters is split into one Part per cluster. This file has what all such commands share: the
// part, its exit code, and reading all clusters in parallel. PlanMany and ApplyMany build on it.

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
