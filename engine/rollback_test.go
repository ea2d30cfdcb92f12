package engine_test

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// doing is a module with one change, unless refusal is set.
func doing(refusal error, apply func(t module.Target, host string) error) module.Module {
	return module.Define(module.Spec{Name: "work", Summary: "work"}, module.Funcs[kv, kvOut]{
		Plan: func(_ context.Context, t module.Target, _ kv) ([]module.Change, error) {
			host := t.Host().Name
			act := func(_ context.Context, t module.Target) error { return apply(t, host) }
			return []module.Change{{ID: "work", Host: host, Summary: "work", Imperative: true, Apply: act}}, refusal
		},
	})
}

// The order is h01, h00.
func TestWhatARunRollsBack(t *testing.T) {
	broken, good := errors.New("broken"), &rollbacks.Installing{WayBack: true}
	installed := rollbacks.History{}.With("h01", *good)
	for name, c := range map[string]struct {
		installs                             *rollbacks.Installing
		fails, suspect                       string
		blocked, refused, failure, remaining error
		past                                 *event.History
		state                                rollbacks.State
		back, ahead                          []string
	}{
		"the failed host only": {installs: good, fails: "h00", state: rollbacks.Healthy, back: []string{"h00"}, ahead: []string{"h01"}},
		"an incident's host":   {installs: good, suspect: "h01", state: rollbacks.Healthy, back: []string{"h01"}},
		"unless it is old":     {installs: good, suspect: "h00", ahead: []string{"h01"}},
		"nothing is installed": {fails: "h01"},
		"no way back":          {installs: &rollbacks.Installing{}, fails: "h01", state: rollbacks.Refused},
		"a refusal":            {installs: good, fails: "h01", refused: broken, state: rollbacks.Refused, ahead: []string{"h01"}},
		"an open incident":     {installs: good, fails: "h01", remaining: broken, state: rollbacks.DoneWithProblems, back: []string{"h01"}},
		"a failure": {
			installs: good, fails: "h01", failure: broken, state: rollbacks.Failed, back: []string{"h01"}, ahead: []string{"h01"},
		},
		"a cut in the rollback": {state: rollbacks.Healthy, back: []string{"h01"}, past: &event.History{
			Rollback: installed.With("", rollbacks.Report{State: rollbacks.Started, Block: "nodes", Hosts: []string{"h01"}}),
		}},
		"a takeover meets the failure": {blocked: broken, state: rollbacks.Healthy, back: []string{"h01"}, past: &event.History{
			Rollback: installed,
			Terms:    event.Terms{Hosts: []event.HostTerms{{Obligation: event.Obligation{Block: "nodes", Host: "h01"}, Open: true}}},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newTurns(2)
				block := func(name string, w *watcher, work module.Module) *engine.Rolling {
					b := f.upgrade(backwards, nil)
					drain := b.Steps[0].(*engine.Task)
					b.Name, drain.Module = name, watchedRoller{drain.Module.(module.Roller), w}
					b.Steps[1].(*engine.Task).Module = work
					return b
				}
				w := &watcher{from: 99}
				if c.suspect != "" {
					w = &watcher{from: 4, suspects: map[string]string{c.suspect: "a crash"}}
				}
				b := block("nodes", w, doing(c.blocked, func(t module.Target, host string) error {
					if c.installs != nil {
						t.Record(host, *c.installs)
					}
					if host != c.fails {
						return nil
					}
					<-time.After(48 * time.Hour) // the window is over
					return broken
				}))
				var back []string
				b.Rollback = []engine.Step{block("back", &watcher{from: 99, remaining: c.remaining},
					doing(c.refused, func(target module.Target, host string) error {
						assert.True(t, target.Upgrade().InRun("h00") && target.Upgrade().InRun("h01"))
						back = append(back, host)
						return c.failure
					}))}
				s, err := f.engine(t, func(cfg *engine.Config) {
					cfg.Past, cfg.FinishBegun, cfg.BeginBy = c.past, true, time.Now().Add(24*time.Hour)
				}).apply(t, f.runbook(b))
				require.Error(t, err)
				require.Equal(t, c.back, back)
				report := cmp.Or(s.Rollback, &rollbacks.Report{})
				require.Equal(t, c.state, report.State, report.Problem)
				require.ElementsMatch(t, c.ahead, report.Ahead)
			})
		})
	}
}
