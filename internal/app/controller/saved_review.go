package controller

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
)

// Review is the part of a saved plan's file that is only for people: `pxrun show` prints it, so that a reviewer sees
// what `pxrun plan` printed. It is redacted, and does not affect whether the plan is stale.
type Review struct {
	// Flags is the line that says how the plan was asked for.
	Flags string `json:"flags,omitempty"`
	// Summary has the plan's last lines: the totals, what stops, and what cannot be undone.
	Summary  string   `json:"summary,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// NotRun is the site's code that was skipped. With any, the plan cannot be applied.
	NotRun []string `json:"not_run,omitempty"`
}

func (s *session) reviewOf(ctx context.Context, plan *engine.Plan, saved *SavedPlan) Review {
	redact := s.c.Secrets.Redact
	r := Review{
		Flags:    redact(strings.TrimSpace(saved.plannedWithLine())),
		Warnings: lists.Map(s.warnings.list(), redact),
		NotRun:   lists.Map(sitecode.Skipped(ctx), redact),
	}
	if v, ok := s.c.View.(interface{ Summary(p *engine.Plan) string }); ok {
		r.Summary = v.Summary(plan)
	}
	return r
}

// warningLog is a sink that keeps the warnings of a plan.
type warningLog struct {
	mu    sync.Mutex
	hosts map[string][]string // by text
}

// Handle implements event.Sink.
func (l *warningLog) Handle(_ context.Context, e event.Event) error {
	if w, ok := e.Body.(event.Warning); ok {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.hosts[w.Text] = append(l.hosts[w.Text], strings.Fields(e.Host)...)
	}
	return nil
}

// Close implements event.Sink.
func (*warningLog) Close() error { return nil }

func (l *warningLog) list() (all []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for text, hosts := range l.hosts {
		if len(hosts) > 0 {
			text = strings.Join(slices.Compact(slices.Sorted(slices.Values(hosts))), ", ") + ": " + text
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return all
}
