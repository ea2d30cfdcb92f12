package engine_test

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/stretchr/testify/require"
)

// runWithDeadLinks runs three tasks. Each finds a dead link of its host while planning, and a wrong clock while it acts.
func runWithDeadLinks(t *testing.T, accepted ...string) (event.Summary, []event.Warning) {
	t.Helper()
	find := func(target module.Target, check, subject string) error {
		p := checks.Problem{Check: check, Node: target.Host().Name, Subject: subject}
		if refused := accept.RefuseProblem(target, accept.PolicyOf(target), p, &module.Refusal{Gate: check}); refused != nil {
			return refused
		}
		return nil
	}
	m := module.Define(module.Spec{Name: "probe", Summary: "probe a host"}, module.Funcs[kv, kvOut]{
		Plan: func(_ context.Context, target module.Target, _ kv) ([]module.Change, error) {
			act := func(_ context.Context, target module.Target) error { return find(target, "time", "") }
			c := module.Change{ID: "probe", Host: target.Host().Name, Summary: "probe", Action: module.Run, Imperative: true, Apply: act}
			return []module.Change{c}, find(target, "links", "1")
		},
		Read: func(context.Context, module.Target, kv) (kvOut, error) { return kvOut{}, nil },
	})
	w := newWorld("a", "b")
	site, _ := w.site("lab")
	g := w.engine(t, func(c *engine.Config) {
		c.Accepted = checks.FromFlags(accepted)
		c.Invocation = remedy.Invocation{Again: "again", Resume: "resume", Accept: accepted}
	})
	probes := func(task *engine.Task) { task.Module = m }
	_, _ = g.apply(t, &engine.Runbook{Name: "site", Site: site, Steps: []engine.Step{
		task("one", kv{}, on("a"), probes), task("two", kv{}, on("a"), probes), task("three", kv{}, on("b"), probes),
	}})
	return bodies[event.RunDone](g.rec)[0].Summary, bodies[event.Warning](g.rec)
}

func TestOneRemedyCoversAllTasksOfAPlan(t *testing.T) {
	s, _ := runWithDeadLinks(t)
	require.Len(t, s.Refused, 2)
	require.Equal(t, "again --accept links:a:1 --accept links:b:1", s.Remedy.Command)
}

func TestTheRemedyOfARunResumesIt(t *testing.T) {
	s, _ := runWithDeadLinks(t, "links:*", "time:x")
	require.Equal(t, "resume --accept 'links:*' --accept time:x --accept time:a", s.Remedy.Command)
	require.NotContains(t, s.Remedy.Site, "time:x")
	require.Empty(t, s.Remedy.Obstacles)
}

func TestAcceptedProblemsAreListedOnce(t *testing.T) {
	s, warnings := runWithDeadLinks(t, "links:*", "time:*", "links:a:*", "links:a:7")
	require.Nil(t, s.Remedy)
	require.Len(t, s.Accepted, 4)
	require.Equal(t, []event.Warning{{Text: "--accept links:a:7 matched no problem; pxrun status shows the problem names"}}, warnings)
}
