package engine_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

// yard has a module whose changes take a minute each, on a storage that bears one at a time. The first letter of an
// item's key is its storage.
type yard struct {
	mu       sync.Mutex
	made     map[string]bool
	failures map[string]int
}

func (y *yard) module() module.Module {
	return module.Define(module.Spec{Name: "clone", Scope: module.PerCluster, ItemsAtOnce: true}, module.Funcs[kv, kvOut]{
		Plan: func(_ context.Context, _ module.Target, a kv) ([]module.Change, error) {
			y.mu.Lock()
			defer y.mu.Unlock()
			if y.made[a.Key] {
				return nil, nil
			}
			return []module.Change{{
				ID: a.Key, Summary: a.Key, Action: module.Create, Slots: map[string]int{a.Key[:1]: 1},
				Apply: func(context.Context, module.Target) error { return y.clone(a.Key) },
			}}, nil
		},
	})
}

func (y *yard) clone(key string) error {
	<-time.After(time.Minute)
	y.mu.Lock()
	defer y.mu.Unlock()
	if y.failures[key]--; y.failures[key] >= 0 {
		return errors.New("no space")
	}
	y.made[key] = true
	return nil
}

func newYard() *yard { return &yard{made: map[string]bool{}, failures: map[string]int{}} }

func (y *yard) task(name string, keys ...string) *engine.Task {
	return &engine.Task{
		Path: "site/" + name, Name: name, Module: y.module(),
		Items: func(engine.Scope) (items []engine.Item, _ *engine.Unknown, _ diag.List) {
			for _, key := range keys {
				items = append(items, engine.Item{Key: key, Value: cty.True})
			}
			return items, nil, nil
		},
		Args: func(s engine.Scope) (any, *engine.Unknown, diag.List) { return &kv{Key: s.Item.Key}, nil, nil },
	}
}

func keysOn(storages string, each int) (keys []string) {
	for _, storage := range storages {
		for i := range each {
			keys = append(keys, fmt.Sprintf("%c%d", storage, i))
		}
	}
	return keys
}

func TestItemsQueueForEachSlotAndRunBesideOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, keys, began := newWorld("pve1"), keysOn("ab", 30), time.Now()
		g := w.engine(t)
		s, err := g.apply(t, w.runbook(newYard().task("web", keys...)))
		require.NoError(t, err)
		require.Equal(t, 30*time.Minute, time.Since(began), "the items of b do not wait behind those of a")
		require.Equal(t, []string{"web pve1 changed: " + strings.Join(keys, ", ")}, told(s))
		counts := bodies[event.Progress](g.rec)
		require.Equal(t, []event.Progress{{Of: 60}, {Done: 60, Of: 60}}, []event.Progress{counts[0], counts[60]})
	})
}

func TestSlotsHoldAcrossAParallelBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, y, began := newWorld("pve1"), newYard(), time.Now()
		_, err := w.engine(t).apply(t, w.runbook(&engine.Parallel{Steps: []engine.Step{y.task("web", "a0", "a1", "b0"), y.task("db", "a2")}}))
		require.NoError(t, err)
		require.Equal(t, 3*time.Minute, time.Since(began))
	})
}

func TestAfterAFailedItemNoneIsBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, y := newWorld("pve1"), newYard()
		y.failures["a0"] = 1
		web := y.task("web", "a0", "a1", "b0")
		web.Timeout = 90 * time.Second // nothing queues
		s, err := w.engine(t).apply(t, w.runbook(web))
		require.Error(t, err)
		require.Equal(t, []string{"web pve1 failed: b0; not: a0, a1"}, told(s))
		require.Equal(t, "a0: a0: no space", s.Steps[0].Hosts[0].Error)
	})
}

func TestAnItemIsRetriedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, y := newWorld("pve1"), newYard()
		y.failures["a0"] = 1
		web := y.task("web", "a0", "b0")
		web.Retry.Attempts = 2
		s, err := w.engine(t).apply(t, w.runbook(web))
		require.NoError(t, err)
		require.Equal(t, []string{"web pve1 changed: a0, b0"}, told(s))
	})
}

func TestAnInterruptEndsTheQueueForASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, y, interrupts := newWorld("pve1"), newYard(), make(chan struct{}, 1)
		time.AfterFunc(time.Second, func() { interrupts <- struct{}{} })
		g := w.engine(t, func(c *engine.Config) { c.Interrupts = interrupts })
		s, err := g.apply(t, w.runbook(y.task("web", keysOn("a", 6)...)))
		require.Error(t, err)
		require.Len(t, y.made, 1)
		require.Len(t, bodies[event.ChangeStarted](g.rec), 1, "what only queued is not in the journal")
		require.Equal(t, event.Cancelled, s.Steps[0].Status)
		require.Len(t, s.Steps[0].Hosts[0].NotDone, 5)
	})
}

func TestALaterItemSeesTheChangesOfEarlierOnesOnItsHost(t *testing.T) {
	w := newWorld("a")
	var seen []int
	files := func(t *engine.Task) {
		t.Items = func(engine.Scope) ([]engine.Item, *engine.Unknown, diag.List) {
			return []engine.Item{{Key: "x"}, {Key: "y"}, {Key: "z"}}, nil, nil
		}
		t.Module = module.Define(module.Spec{Name: "file"}, module.Funcs[kv, kvOut]{
			Plan: func(_ context.Context, t module.Target, _ kv) ([]module.Change, error) {
				seen = append(seen, len(t.Planned()))
				apply := func(context.Context, module.Target) error { return nil }
				return []module.Change{{ID: "file", Host: "a", Summary: "create a file", Apply: apply}}, nil
			},
		})
	}
	w.engine(t).Plan(t.Context(), w.runbook(task("one", kv{}, files)))
	require.Equal(t, []int{0, 1, 2}, seen)
}
