package engine_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

// planning returns a module that consists of its plan.
func planning(spec module.Spec, plan func(context.Context, module.Target) ([]module.Change, error)) module.Module {
	return module.Define(spec, module.Funcs[kv, kvOut]{
		Plan: func(ctx context.Context, t module.Target, _ kv) ([]module.Change, error) { return plan(ctx, t) },
	})
}

// prefetching returns a module that leaves answers about a key in the read cache of its host.
func prefetching(key string, changes ...module.Change) module.Module {
	return module.Define(module.Spec{Name: "prefetch"}, module.Funcs[kv, kvOut]{
		Probes: func(t module.Target, _ kv) []module.Probe {
			return slices.Repeat(kv{Key: key}.probes(t.Host().Name), 9)
		},
		Plan: func(context.Context, module.Target, kv) ([]module.Change, error) { return slices.Clone(changes), nil },
	})
}

// askedInRun returns a check that passes in the plan, and calls ask in the run.
func askedInRun(ask func(context.Context, module.Target) error) module.Module {
	return planning(module.Spec{Name: "ask", Purpose: module.Check}, func(ctx context.Context, t module.Target) ([]module.Change, error) {
		if !t.Performing() {
			return nil, nil
		}
		return nil, ask(ctx, t)
	})
}

func using(m module.Module) func(*engine.Task) { return func(t *engine.Task) { t.Module = m } }

func checkedBy(m module.Module) func(*engine.Task) {
	return func(t *engine.Task) { t.Checks = []*engine.Hook{{Name: "check", Module: m, Args: always(kv{})}} }
}

// The finished task "store" can no longer be evaluated, because the output that it uses is lost.
func TestAResumeDecidesBeforeAnErrorOfEvaluationCounts(t *testing.T) {
	s := siteOf(t, `task "exec" "password" {{ hosts = ["a"]; key = "password" }}
		task "exec" "store" {{ hosts = ["a"]; key = "stored"; value = task.password.value }}
		task "exec" "last" {{ hosts = ["a"]; key = "last" }}`)
	s.start().runUntil("a", "run last=1")
	s.outputs = &memoryOutputs{}
	require.NoError(t, s.start().run())
	require.Equal(t, []string{"set a password=1", "set a stored=1", "set a last=1"}, s.notes())
}

func TestATaskIsPlannedAgainAfterAGateHasWaited(t *testing.T) {
	closedOnB := func(cfg *engine.Config) {
		cfg.ClosedGates = func() ([]string, error) { return []string{sitegate.Problem("b", "db").Name()}, nil }
	}
	for name, guard := range map[string]func(module.Module) engine.Step{
		"gate": func(m module.Module) engine.Step { return loneDrain(task("gate", kv{}, using(m))) },
		"check": func(m module.Module) engine.Step {
			return task("one", kv{Key: "out", Value: "1"}, on("a"), checkedBy(m))
		},
		"closed gate of another host": func(m module.Module) engine.Step {
			return &engine.Rolling{Name: "nodes", Over: hostList("a"), Steps: []engine.Step{reboot(task("gate", kv{}, on("b"), using(m)))}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld("a", "b")
				waitWhileSomebodyActs := askedInRun(func(ctx context.Context, t module.Target) error {
					if _, err := t.Conn(ctx, "a"); err != nil {
						return err
					}
					w.machines["a"].put("out", "1")
					w.machines["a"].put("booted", "1")
					return t.Sleep(ctx, time.Minute)
				})
				_, err := w.engine(t, closedOnB).apply(t, w.runbook(guard(waitWhileSomebodyActs)))
				require.NoError(t, err)
				require.Empty(t, w.notes())
			})
		})
	}
}

// reoccupied returns an upgrade of one host, on which a guest starts once after the drain.
func reoccupied(f *fleet, editDrain ...func(*engine.Task)) *engine.Rolling {
	hasStarted := false
	work := func(context.Context, module.Target) error {
		if hasStarted {
			return nil
		}
		hasStarted = true
		f.machines["h00"].put("out", "")
		return module.Untouched(&module.NeedsDrainError{Cause: module.Refusals{{Gate: "empty"}}})
	}
	b := f.upgrade(backwards, nil)
	b.Steps[1].(*engine.Task).Module = prefetching("out", module.Change{ID: "work", Summary: "work", Imperative: true, Apply: work})
	for _, edit := range editDrain {
		edit(b.Steps[0].(*engine.Task))
	}
	return b
}

// failingFrom returns a function that refuses from its n-th call on.
func failingFrom(n int) func(context.Context, module.Target) error {
	return func(context.Context, module.Target) error {
		n--
		if n > 0 {
			return nil
		}
		return module.Refusals{{Gate: "closed"}}
	}
}

func watchedBy(w *watcher) func(*engine.Task) {
	return func(t *engine.Task) { t.Module = watchedRoller{t.Module.(module.Roller), w} }
}

func TestASecondDrainIsAdmittedAnew(t *testing.T) {
	for name, c := range map[string]struct {
		edit   func(*engine.Task)
		drains int
	}{
		"no incident":    {watchedBy(&watcher{from: 99}), 2},
		"incident":       {watchedBy(&watcher{from: 99, beforeChange: failingFrom(2)}), 1},
		"passing check":  {checkedBy(askedInRun(failingFrom(99))), 2},
		"refusing check": {checkedBy(askedInRun(failingFrom(2))), 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newTurns(1)
				_, err := f.engine(t).apply(t, f.runbook(reoccupied(f, c.edit)))
				require.Equal(t, c.drains == 2, err == nil, err)
				require.Equal(t, c.drains, strings.Count(strings.Join(f.turns(), " "), "out=1"))
			})
		})
	}
}

// planGrowth finds the key y to set once it has set x.
func planGrowth(ctx context.Context, t module.Target) ([]module.Change, error) {
	changes, err := kv{Key: "x", Extra: "y", Value: "1"}.plan(ctx, t, t.Host().Name)
	return firstAsImplied(changes), err
}

func firstAsImplied(changes []module.Change) []module.Change {
	if len(changes) == 0 {
		return nil
	}
	changes[0].Implied = true
	return changes[:1]
}

func growing(edit ...func(*engine.Task)) *engine.Task {
	return task("grow", kv{}, append(edit, using(planning(module.Spec{Name: "grow", Replans: true}, planGrowth)))...)
}

func TestALaterPassAsksTheCheck(t *testing.T) {
	w := newWorld("a", "b")
	w.machines["b"].put("open", "1")
	w.machines["a"].onSet = func(_ context.Context, key, value string) error {
		w.machines["a"].put(key, value)
		w.machines["b"].put("open", "")
		return nil
	}
	requireOpenOnB := askedInRun(func(ctx context.Context, t module.Target) error {
		if changes, err := (kv{Key: "open", Value: "1"}).plan(ctx, t, "b"); err != nil || len(changes) == 0 {
			return err
		}
		return module.Refusals{{Gate: "closed"}}
	})
	readB := task("read", kv{}, on("b"), using(prefetching("open")))
	_, err := w.engine(t).apply(t, w.runbook(readB, growing(on("a"), checkedBy(requireOpenOnB))))
	require.Error(t, err)
	require.Equal(t, []string{"set a x=1"}, w.notes())
}

func TestACheckIsNotRepeatedAfterTheBeforeScript(t *testing.T) {
	w := newWorld("a")
	book := w.runbook(growing(around, checkedBy(askedInRun(failingFrom(2)))))
	_, err := w.engine(t).apply(t, book)
	require.NoError(t, err)
	require.Equal(t, []string{"set a mark=out", "set a x=1", "set a y=1", "set a mark=in"}, w.notes())
}

func TestALaterPassAsksTheWatchBeforeAnInstallation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTurns(1)
		b := f.upgrade(backwards, nil)
		watchedBy(&watcher{from: 99, beforeChange: failingFrom(2)})(b.Steps[0].(*engine.Task))
		b.Steps[1] = task("install", kv{}, using(planning(module.Spec{Name: "install", Replans: true, PinsPackages: true}, planGrowth)))
		_, err := f.engine(t).apply(t, f.runbook(b))
		require.Error(t, err)
		require.Equal(t, []string{"h00 out=1", "h00 x=1"}, f.turns())
	})
}

func TestARunbookCannotIgnoreAnIncidentBeforeASecondDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTurns(1)
		b := reoccupied(f, watchedBy(&watcher{from: 99, beforeChange: failingFrom(2)}))
		b.Steps[1].(*engine.Task).OnFailure = engine.Ignore
		_, err := f.engine(t).apply(t, f.runbook(b))
		require.Error(t, err)
	})
}

// The cluster-wide task changes a in its first pass, and b in its second.
func TestALaterPassRecordsItsFollowUps(t *testing.T) {
	s := siteOf(t, `task "shared" "conf" {{ value = "1" }}
		task "exec" "restart" {{ key = "restart"; when = task.conf.any_changed }}`)
	s.adjust = func(rb *engine.Runbook) {
		conf := rb.Steps[0].(*engine.Task)
		conf.Args = always(kv{})
		conf.Module = planning(module.Spec{Name: "grow", Scope: module.PerCluster, Replans: true},
			func(ctx context.Context, t module.Target) ([]module.Change, error) {
				onA, errA := kv{Key: "x", Value: "1"}.plan(ctx, t, "a")
				onB, errB := kv{Key: "x", Value: "1"}.plan(ctx, t, "b")
				return firstAsImplied(append(onA, onB...)), errors.Join(errA, errB)
			})
	}
	s.start().runUntil("b", "set x to 1")
	require.NotEmpty(t, s.machines["b"].noteFiles)
}

// The content of a local file changes between two passes.
func TestALaterPassKeepsToTheApprovedContent(t *testing.T) {
	w := newWorld("a")
	isEdited := false
	edit := func(context.Context, module.Target) error { isEdited = true; return nil }
	m := module.Define(module.Spec{Name: "copy"}, module.Funcs[putArgs, struct{}]{
		Plan: func(ctx context.Context, t module.Target, a putArgs) ([]module.Change, error) {
			if isEdited {
				return kv{Key: a.Key, Value: "edited"}.plan(ctx, t, "a")
			}
			changes, err := kv{Key: a.Key, Value: "approved"}.plan(ctx, t, "a")
			prepare := module.Change{ID: "prepare", Apply: edit, Invalidates: func() bool { return true }}
			return append([]module.Change{prepare}, changes...), err
		},
	})
	_, err := w.engine(t).apply(t, w.runbook(task("copy", kv{}, using(m), func(t *engine.Task) {
		t.Args = func(engine.Scope) (any, *engine.Unknown, diag.List) { return &putArgs{Key: "x", Value: "1"}, nil, nil }
	})))
	require.Error(t, err)
	require.True(t, isEdited)
	require.Empty(t, w.notes())
}

func TestTheFirstPassNeedsTheApprovalOfImpliedChanges(t *testing.T) {
	w := newWorld("a")
	g, book := w.engine(t), w.runbook(task("first", kv{Key: "first", Value: "1"}), growing())
	plan, _ := g.Plan(t.Context(), book)
	w.machines["a"].put("x", "1")
	_, err := g.Apply(t.Context(), book, plan)
	require.Error(t, err)
	require.Equal(t, []string{"set a first=1"}, w.notes())
}

func TestATaskDoesNotRunWithAHookThatCannotBeEvaluated(t *testing.T) {
	for name, c := range map[string]struct {
		unknown  *engine.Unknown
		problems diag.List
	}{
		"invalid": {problems: diag.Error("Invalid", "", diag.Range{})},
		"unknown": {unknown: &engine.Unknown{Reason: "later"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld("a")
			after := hook("after", kv{})
			after.Args = func(engine.Scope) (any, *engine.Unknown, diag.List) { return &kv{}, c.unknown, c.problems }
			g, book := w.engine(t), w.runbook(task("one", kv{Key: "x", Value: "1"}, func(t *engine.Task) { t.After = after }))
			plan, problems := g.Plan(t.Context(), book)
			if !problems.HasErrors() {
				_, err := g.Apply(t.Context(), book, plan)
				require.Error(t, err)
			}
			require.Empty(t, w.notes())
		})
	}
}

func TestAModuleCannotWriteWhileItPlansInARun(t *testing.T) {
	w := newWorld("a")
	write := askedInRun(func(ctx context.Context, t module.Target) error { return kv{Value: "1"}.apply(ctx, t, "a", "written") })
	_, err := w.engine(t).apply(t, w.runbook(task("first", kv{Key: "x", Value: "1"}), task("write", kv{}, using(write))))
	require.Error(t, err)
	require.Equal(t, []string{"set a x=1"}, w.notes())
}

func TestATaskFailsUnlessTheNextPlanIsEmpty(t *testing.T) {
	for name, plan := range map[string]func(context.Context, module.Target) ([]module.Change, error){
		"new work": planGrowth,
		"no plan": func(ctx context.Context, t module.Target) ([]module.Change, error) {
			if x, _ := getKey(ctx, t, "x"); x != "" {
				return nil, errors.New("unreadable")
			}
			return planGrowth(ctx, t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld("a")
			_, err := w.engine(t).apply(t, w.runbook(task("one", kv{}, using(planning(module.Spec{Name: "once"}, plan)))))
			require.Error(t, err)
			require.Equal(t, []string{"set a x=1"}, w.notes())
		})
	}
}

func TestAChangeStaysNotedIfOnlyALaterOneLeavesItsHostUntouched(t *testing.T) {
	s := siteOf(t, `task "put" "conf" {{ hosts = ["a"]; key = "conf"; value = "new" }}
		task "exec" "restart" {{ hosts = ["a"]; key = "restart"; when = task.conf.changed }}`)
	s.adjust = func(rb *engine.Runbook) {
		rb.Steps[0].(*engine.Task).Module = module.Define(module.Spec{Name: "put"}, module.Funcs[putArgs, struct{}]{
			Plan: func(ctx context.Context, t module.Target, a putArgs) ([]module.Change, error) {
				changes, err := planPut(ctx, t, a)
				return append(changes, setKey(t, "other", "invalid", module.Create)), err
			},
		})
	}
	require.Error(t, s.start().run())
	s.journal, s.adjust = nil, nil
	require.NoError(t, s.start().run())
	require.Equal(t, "a", s.writers("restart"))
}

func TestAFailedTaskKeepsAnUndoThatItsChangeHasNotCarriedOut(t *testing.T) {
	w := newWorld("a")
	revert := planning(module.Spec{Name: "revert"}, func(_ context.Context, t module.Target) ([]module.Change, error) {
		doNothing := func(context.Context, module.Target) error { return nil }
		return []module.Change{{ID: "revert", Undoes: []string{"a/flag"}, Apply: doNothing}, setKey(t, "other", "invalid", module.Create)}, nil
	})
	s, err := w.engine(t).apply(t, w.runbook(task("flag", kv{Key: "flag", Value: "1", Temporary: true}), task("revert", kv{}, using(revert))))
	require.Error(t, err)
	require.True(t, len(s.Left) == 1 || w.machines["a"].get("flag") == "", "the flag is still listed, or was reverted")
}

// The task can only forecast its change until its before hook has created the folder.
func TestATaskThatNeedsItsBeforeHookIsPlannedAgainAfterIt(t *testing.T) {
	w := newWorld("a")
	write := planning(module.Spec{Name: "write", Purpose: module.State}, func(ctx context.Context, t module.Target) ([]module.Change, error) {
		if folder, _ := getKey(ctx, t, "folder"); folder != "" {
			return kv{Key: "x", Value: folder}.plan(ctx, t, "a")
		}
		if len(t.Situation().Deferred) == 0 {
			return nil, errors.New("there is no folder")
		}
		return kv{Key: "x", Value: "forecast"}.plan(ctx, t, "a")
	})
	before := hook("before", kv{Key: "folder", Value: "new", Imperative: true})
	_, err := w.engine(t).apply(t, w.runbook(task("one", kv{}, using(write), func(t *engine.Task) { t.Before = before })))
	require.NoError(t, err)
	require.Equal(t, []string{"set a folder=new", "set a x=new"}, w.notes())
}

func TestOnlyADrainThatHasRunIsRepeated(t *testing.T) {
	for name, edit := range map[string]func(*engine.Rolling){
		"skipped": func(b *engine.Rolling) {
			b.Steps[0].(*engine.Task).When = func(engine.Scope) (bool, *engine.Unknown, diag.List) { return false, nil, nil }
		},
		"after the task": func(b *engine.Rolling) { b.Steps[0], b.Steps[1] = b.Steps[1], b.Steps[0] },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newTurns(1)
				b := reoccupied(f)
				edit(b)
				_, err := f.engine(t).apply(t, f.runbook(b))
				require.Error(t, err)
				require.Empty(t, f.turns())
			})
		})
	}
}

func TestASkippedDrainDoesNotFailATaskWhoseHostIsEmptyAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTurns(1)
		refusal := module.Untouched(&module.NeedsDrainError{Cause: module.Refusals{{Gate: "empty"}}, EmptyAgain: true})
		refuseOnce := func(context.Context, module.Target) (err error) {
			err, refusal = refusal, nil
			return err
		}
		b := f.upgrade(backwards, nil)
		b.Steps[0].(*engine.Task).When = func(engine.Scope) (bool, *engine.Unknown, diag.List) { return false, nil, nil }
		b.Steps[1].(*engine.Task).Module = prefetching("out", module.Change{ID: "work", Imperative: true, Apply: refuseOnce})
		_, err := f.engine(t).apply(t, f.runbook(b))
		require.NoError(t, err)
		require.NoError(t, refusal, "the task has run")
		require.Empty(t, f.turns())
	})
}

// sharedFileArgs stand for those of a module whose files other hosts may see.
type sharedFileArgs struct{}

func (sharedFileArgs) Footprint() traits.Footprint {
	return traits.Footprint{Reads: traits.Anything, Writes: traits.Anything}
}

func setShared(key string, edit ...func(*engine.Task)) *engine.Task {
	want := kv{Key: key, Value: "1"}
	return task(key, want, append(edit, func(t *engine.Task) {
		t.Args = func(engine.Scope) (any, *engine.Unknown, diag.List) { return &sharedFileArgs{}, nil, nil }
		t.Module = module.Define(module.Spec{Name: "share"}, module.Funcs[sharedFileArgs, struct{}]{
			Probes: func(t module.Target, _ sharedFileArgs) []module.Probe { return want.probes(t.Host().Name) },
			Plan: func(ctx context.Context, t module.Target, _ sharedFileArgs) ([]module.Change, error) {
				return want.plan(ctx, t, t.Host().Name)
			},
		})
	})...)
}

// The second task's reads are fetched with the change of a. The slower change of b then alters a file that both hosts share.
func TestATaskSeesTheEarlierChangesOfOtherHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld("a", "b")
		w.machines["b"].onSet = func(_ context.Context, key, value string) error {
			<-time.After(time.Second)
			w.machines["b"].put(key, value)
			w.machines["a"].put("shared", "1")
			return nil
		}
		_, err := w.engine(t).apply(t, w.runbook(setShared("x"), setShared("shared", on("a"))))
		require.NoError(t, err)
		require.NotContains(t, w.notes(), "set a shared=1")
	})
}

func TestNoCheckIsAskedAfterAnInterrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld("a")
		slow(w.machines["a"], time.Minute)
		interrupts, stop := interruptAt(time.Second)
		defer stop()
		asked := 0
		count := askedInRun(func(context.Context, module.Target) error { asked++; return nil })
		loop := task("loop", kv{Key: "x", Value: "1", Imperative: true}, checkedBy(count))
		loop.Items = func(engine.Scope) ([]engine.Item, *engine.Unknown, diag.List) {
			return []engine.Item{{Key: "first", Value: cty.True}, {Key: "second", Value: cty.True}}, nil, nil
		}
		_, err := w.engine(t, func(c *engine.Config) { c.Interrupts = interrupts }).apply(t, w.runbook(loop))
		require.Error(t, err)
		require.Equal(t, 1, asked)
	})
}

func TestARetryRunsTheAfterHookOfAnEarlierChange(t *testing.T) {
	w := newWorld("a")
	failsOnce := errors.New("the balancer is away")
	w.machines["a"].onSet = func(_ context.Context, key, value string) (err error) {
		if key == "mark" {
			err, failsOnce = failsOnce, nil
		}
		w.machines["a"].put(key, value)
		return err
	}
	_, err := w.engine(t).apply(t, w.runbook(task("one", kv{Key: "x", Value: "1"}, func(t *engine.Task) {
		t.After = hook("after", kv{Key: "mark", Value: "in", Imperative: true})
		t.Retry.Attempts = 2
	})))
	require.NoError(t, err)
	require.Equal(t, []string{"set a x=1", "set a mark=in", "set a mark=in"}, w.notes())
}

func TestAHookIsBoundByItsTimeout(t *testing.T) {
	sleep := func(ctx context.Context, t module.Target) error { return t.Sleep(ctx, time.Hour) }
	slow := planning(module.Spec{Name: "slow"}, func(context.Context, module.Target) ([]module.Change, error) {
		return []module.Change{{ID: "slow", Apply: sleep}}, nil
	})
	for name, edit := range map[string]func(*engine.Task){
		"check": func(t *engine.Task) {
			t.Checks = []*engine.Hook{{Module: askedInRun(sleep), Args: always(kv{}), Timeout: time.Minute}}
		},
		"before": func(t *engine.Task) { t.Before = &engine.Hook{Module: slow, Args: always(kv{}), Timeout: time.Minute} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, began := newWorld("a"), time.Now()
				_, err := w.engine(t).apply(t, w.runbook(task("one", kv{Key: "x", Value: "1"}, edit)))
				require.Error(t, err)
				require.Equal(t, time.Minute, time.Since(began))
				require.Empty(t, w.notes())
			})
		})
	}
}
