package controller

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/sourcegraph/conc/pool"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file implements `pxrun apply` for several clusters. Each cluster has a Part with its request, plan and result.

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
	todo := lists.Filter(parts, (*Part).shouldRun)
	for len(todo) > 0 {
		wave := lists.Filter(todo, func(p *Part) bool { return p.Wave == todo[0].Wave })
		todo = todo[len(wave):] // the parts are sorted by wave
		runner.applyWave(ctx, wave)
	}
	return c.Outcome(parts)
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
