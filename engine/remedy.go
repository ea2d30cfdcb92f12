package engine

import (
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// When a plan is blocked or a run fails, pxrun prints a remedy, which lists the ways to continue. If two checks have refused,
// for example, it may be the user's command line with an --accept for each. remedy.Merge builds that advice. This file collects
// its input: the refusals, and the other errors.

// addRemedy adds the accepted problems to a plan, and the remedy: the ways to continue if the plan is blocked.
func (e *Engine) addRemedy(p *Plan) {
	refused, failures := p.obstacles()
	p.Accepted = e.accepted.list()
	in := e.invocation()
	in.Resume += e.cfg.Place.Flags(false)
	p.Remedy = remedy.Merge(refused, failures, in)
}

// obstacles are the refusals and errors that block a plan, without those that follow from another.
func (p *Plan) obstacles() (refused module.Refusals, failures []remedy.Obstacle) {
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			switch {
			case !h.hasError(), t.Continue, h.Follows != "": // There is no error, the run continues past it, or an earlier task has caused it.
			case len(h.Refused) > 0:
				refused = append(refused, h.Refused...)
			case len(h.Away) > 0: // The task could not reach these other hosts.
				for _, away := range h.Away {
					failures = append(failures, failureOn(away.Host, away.Error))
				}
			default:
				failures = append(failures, failureOn(h.Host, h.Error))
			}
		}
	}
	for _, b := range p.Blocks {
		switch {
		case b.Error == "", b.leftOut: // There is no error, or the run continues without the block.
		case len(b.Refused) > 0:
			refused = append(refused, b.Refused...)
		default:
			failures = append(failures, failureOn("", b.Error))
		}
	}
	return refused, failures
}

// remedyOfRun returns the advice on how to continue after a failure: the remedy of the blocked plan, or else how to
// resume. It returns nil for a rollback, a recovery and an urgent shutdown, which give their own advice.
func (e *Engine) remedyOfRun(s event.Summary, status event.Status, err error) *remedy.Remedy {
	if !isFailure(status) || s.Rollback.Outcome() != "" || s.Recovery != nil {
		return nil
	}
	if blocked, ok := errors.AsType[*BlockedError](err); ok && blocked.remedy != nil {
		return blocked.remedy
	}
	if e.cfg.Urgent {
		return nil
	}
	var failures []remedy.Obstacle
	for _, step := range s.Steps {
		for _, h := range step.Hosts {
			if h.Error != "" && (h.Status == event.Failed || h.Status == event.Unreachable) {
				failures = append(failures, failureOn(h.Host, h.Error))
			}
		}
	}
	in := e.invocation()
	in.Resume += e.cfg.Place.Flags(true)
	in.Again = "" // Advise a resume, not a repetition of the command.
	return remedy.Merge(slices.Concat(s.Refused, refusals(err)), failures, in)
}

// failureOn keeps the first line of an error. The report has shown all of it.
func failureOn(host, text string) remedy.Obstacle {
	first, _, _ := strings.Cut(strings.TrimPrefix(text, host+": "), "\n")
	return remedy.Obstacle{Host: host, Saw: first}
}
