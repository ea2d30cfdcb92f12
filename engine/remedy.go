package engine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// When pxrun refuses to continue, it prints a remedy: the ways to continue, such as a command line with --accept for each
// problem. This file collects the input from which package remedy builds that advice: the refusals and errors of a plan or
// run, and the problems that the user has already accepted.

// acceptedLog collects the problems that tasks have found and that the user has accepted or overridden.
type acceptedLog struct {
	mu      sync.Mutex
	byName  map[string]module.Reading
	matched sync.Map // The names, as --accept takes them, of accepted problems that were found, and of the acceptances used.
}

// add keeps a record if it is a check's finding (Reading) of a problem that was overridden. The first one of each name counts.
func (l *acceptedLog) add(record module.Record) {
	r, ok := record.(module.Reading)
	if !ok || r.Problem == "" || r.Override == "" {
		return
	}
	l.matched.Store(r.Problem, true)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byName == nil {
		l.byName = map[string]module.Reading{}
	}
	if _, known := l.byName[r.Problem]; !known {
		l.byName[r.Problem] = r
	}
}

func (l *acceptedLog) noteMatch(a checks.Acceptance) { l.matched.Store(a.Name, true) }

// list returns the problems by name. It omits that of a single node if the same problem is listed for the whole cluster.
func (l *acceptedLog) list() []module.Reading {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := slices.SortedFunc(maps.Values(l.byName), func(a, b module.Reading) int { return cmp.Compare(a.Problem, b.Problem) })
	return slices.DeleteFunc(all, func(r module.Reading) bool {
		_, implied := l.byName[checks.ClusterWide(r.Problem)]
		return implied
	})
}

// withRunbookArgument rewrites the record of a problem that was overridden by a task's attribute (Legacy), and not by --accept.
// The user of a built-in runbook has never seen that attribute, so "ATTRIBUTE = true" is reworded to name the runbook argument
// that sets it.
func (n *node) withRunbookArgument(record module.Record) module.Record {
	r, ok := record.(module.Reading)
	if !ok || !r.Legacy || n.task.Choices == nil {
		return record
	}
	// Task.Choices does the translation. It takes a refusal with a structured override, so build one from the text.
	attribute, _, _ := strings.Cut(r.Override, " = ")
	assignment := r.Override[len(attribute):]
	choices := n.task.Choices(permit.With(&module.Refusal{}, permit.Attribute(attribute).Then(assignment)))
	// It returns the whole translated text, followed by one choice for each runbook argument in that text.
	if isSetByArgument := len(choices) > 1; isSetByArgument {
		r.Override = choices[0].Text
	}
	return r
}

// warnOfUnmatched reports each --accept of this command that has covered nothing. Its subject may be misspelt.
func (e *Engine) warnOfUnmatched(ctx context.Context) {
	for _, name := range e.invocation().Unmatched {
		e.tell(ctx, noStep, noHost, event.Warning{Text: "--accept " + name + " matched no problem; pxrun status shows the problem names"})
	}
}

// invocation returns Config.Invocation, with the --accept names that have matched no problem so far.
func (e *Engine) invocation() remedy.Invocation {
	in := e.cfg.Invocation
	in.Unmatched = lists.Filter(in.Accept, func(name string) bool {
		_, matched := e.accepted.matched.Load(name)
		wasGivenBeforeResume := slices.Contains(in.Recorded, name)
		return !matched && !wasGivenBeforeResume
	})
	return in
}

// addRemedy adds the accepted problems to a plan, and the remedy: the ways to continue if the plan is blocked.
func (e *Engine) addRemedy(p *Plan) {
	refused, failures := p.obstacles()
	p.Accepted = e.accepted.list()
	p.Remedy = remedy.Merge(refused, failures, e.invocation())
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
	in.CommandLine = "" // Advise a resume, not a repetition of the command.
	return remedy.Merge(slices.Concat(s.Refused, refusals(err)), failures, in)
}

// failureOn keeps the first line of an error. The report has shown all of it.
func failureOn(host, text string) remedy.Obstacle {
	first, _, _ := strings.Cut(strings.TrimPrefix(text, host+": "), "\n")
	return remedy.Obstacle{Host: host, Saw: first}
}
