package engine

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// With --accept NAME, the user lets a run continue despite a problem that a check has found. The engine keeps track of these
// problems for two purposes: the plan and the summary list them, and an --accept that has matched nothing gets a warning.

// acceptedLog collects the problems that tasks have found and that the user has accepted.
type acceptedLog struct {
	mu      sync.Mutex
	byName  map[string]module.Reading // For the list: what the check has found, by the problem's name.
	matched sync.Map                  // For the warning: the set of names that have matched a problem.
}

// add is given the records that tasks report. It keeps the first finding of each accepted problem, and ignores the rest.
func (l *acceptedLog) add(record module.Record) {
	r, ok := record.(module.Reading)
	isAcceptedProblem := ok && r.Problem != "" && r.Override != ""
	if !isAcceptedProblem {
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

// noteMatch is called when an acceptance has covered a problem.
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

// warnOfUnmatched reports each --accept of this command that has covered nothing. Its subject may be misspelt.
func (e *Engine) warnOfUnmatched(ctx context.Context) {
	for _, name := range e.invocation().Unmatched {
		e.tell(ctx, noStep, noHost, event.Warning{Text: "--accept " + name + " matched no problem; pxrun status shows the problem names"})
	}
}

// invocation describes the user's command, including the --accept names that have matched no problem so far.
func (e *Engine) invocation() remedy.Invocation {
	in := e.cfg.Invocation
	in.Unmatched = lists.Filter(in.Accept, func(name string) bool {
		_, matched := e.accepted.matched.Load(name)
		wasGivenBeforeResume := slices.Contains(in.Recorded, name)
		return !matched && !wasGivenBeforeResume
	})
	return in
}
