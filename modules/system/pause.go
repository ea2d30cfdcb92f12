package system

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

//go:embed pause.md
var pauseDoc string

type pauseArgs struct {
	Duration time.Duration `hcl:"duration,optional" doc:"How long to wait." example:"2m"`
	Prompt   string        `hcl:"prompt,optional" doc:"A question. Answering \"no\" stops the run."`
}

// Traits implements traits.Declarer.
func (pauseArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Checks, Rank: 8}
}

// Validate checks what the tags can't say.
func (a pauseArgs) Validate() error {
	if (a.Duration == 0) == (a.Prompt == "") {
		return errors.New("set either duration or prompt")
	}
	return nil
}

func newPause() module.Module {
	return module.Define(module.Spec{
		Name: "pause", Summary: "Wait for a time, or for a person's approval", Doc: pauseDoc, Scope: module.PerCluster,
		Purpose: module.Check,
	}, module.Funcs[pauseArgs, struct{}]{Plan: planPause})
}

func planPause(_ context.Context, t module.Target, a pauseArgs) ([]module.Change, error) {
	c := module.Change{ID: "pause", Host: t.Host().Name, Action: module.Run, Imperative: true}
	if a.Prompt != "" {
		c.Summary = "ask: " + a.Prompt
		c.Apply = func(ctx context.Context, t module.Target) error { return t.Approve(ctx, a.Prompt) }
	} else {
		c.Summary, c.Shown = fmt.Sprintf("wait for %s", a.Duration), "wait for "+humanize.Span(a.Duration)
		c.Apply = func(ctx context.Context, t module.Target) error {
			saw, end := t.Output().ReportWait(ctx, "the pause is over", a.Duration)
			saw(errors.New("pausing"))
			err := t.Sleep(ctx, a.Duration)
			end(err)
			return err
		}
	}
	return []module.Change{c}, nil
}
