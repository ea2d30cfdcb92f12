package upgrade

import (
	"context"
	_ "embed"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed guests_running.md
var guestsRunningDoc string

type guestsRunningArgs struct {
	Start   time.Duration `hcl:"start_timeout,optional" default:"5m" min:"1s" doc:"Time limit for a guest's start."`
	MayStop []string      `hcl:"may_stop,optional" doc:"IDs of guests that may stay stopped." example:"[\"104\"]"`
}

// Traits implements traits.Declarer.
func (guestsRunningArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 16}
}

type guestsRunningOut struct {
	Stopped []string `hcl:"stopped" doc:"Guests that ran before and are now stopped."`
}

func guestsRunning() module.Module {
	return module.Define(module.Spec{
		Name: "guests_running", Summary: "Start the guests that ran before the run's work, and should still run", Doc: guestsRunningDoc,
		Scope: module.PerCluster, Risk: module.RiskDisruptive,
		Purpose: module.Check,
	}, module.Funcs[guestsRunningArgs, guestsRunningOut]{Plan: planGuestsRunning, Read: readGuestsRunning})
}

func (a guestsRunningArgs) closing(t module.Target) closing {
	c := newClosing(t)
	c.start, c.awaitHA, c.mayStop = a.Start, a.Start, append([]string{}, a.MayStop...)
	return c
}

// planGuestsRunning has a change if a guest is missing. The end of the run then gives the verdict.
func planGuestsRunning(ctx context.Context, t module.Target, args guestsRunningArgs) ([]module.Change, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	change := module.Change{
		ID: "guests", Action: module.Run, Imperative: true, Implied: true,
		Apply: func(ctx context.Context, t module.Target) error {
			_, err := args.closing(t).run(ctx)
			return err
		},
	}
	if forecast.Of(t).Will(forecast.Drains) {
		change.Summary, change.Predicted = "start the guests that ran before and should still run, also after a failure", "nodes are drained first"
		change.Implied = false
		return []module.Change{change}, nil
	}
	missing := lists.Filter(args.closing(t).read(ctx).down(), func(v verdict.Verdict) bool { return v.Difference || v.Settling })
	if len(missing) == 0 {
		module.Note(t, noGuestMissing)
		return nil, nil
	}
	change.Summary = "start the guests that ran before, or report why they stay down: " +
		humanize.Few(lists.Map(missing, func(v verdict.Verdict) string { return v.Guest.String() }), 6)
	return []module.Change{change}, nil
}

// noGuestMissing spares the task's outputs a second reading.
const noGuestMissing = "no recorded guest is missing"

func readGuestsRunning(ctx context.Context, t module.Target, args guestsRunningArgs) (guestsRunningOut, error) {
	out := guestsRunningOut{Stopped: []string{}}
	if t.Cluster() == nil || module.Noted(t, noGuestMissing) {
		return out, nil
	}
	for _, v := range args.closing(t).read(ctx).down() {
		if v.Difference {
			out.Stopped = append(out.Stopped, v.Guest.SID())
		}
	}
	return out, nil
}
