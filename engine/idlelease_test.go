package engine_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

// contested is a locker that refuses by a function, and notes when it is taken and given back.
type contested struct {
	freeLease
	refuse func(hosts []inventory.Host) error
	log    []string
}

func (l *contested) Acquire(_ context.Context, _ engine.Owner, _ *inventory.Cluster, hosts []inventory.Host, _ engine.Connect) (engine.Lease, error) {
	if err := l.refuse(hosts); err != nil {
		return nil, err
	}
	l.log = append(l.log, time.Now().UTC().Format("lock 15h"))
	return l, nil
}

func (l *contested) Release(context.Context) error {
	l.log = append(l.log, time.Now().UTC().Format("unlock 15h"))
	return nil
}

func TestNoLeaseIsHeldBeforeTheWindow(t *testing.T) {
	for name, tt := range map[string]struct {
		takenUntil, turns int // another run has it from 1 o'clock
		script, temporary bool
		log               string
	}{
		"free":                       {turns: 6, log: "lock 00h, unlock 00h, lock 02h, unlock 02h"},
		"in a script":                {script: true, turns: 6, log: "lock 00h, unlock 00h, lock 02h, unlock 02h"},
		"taken for an hour":          {takenUntil: 3, turns: 6, log: "lock 00h, unlock 00h, lock 03h, unlock 03h"},
		"taken all night":            {takenUntil: 9, log: "lock 00h, unlock 00h"},
		"but for a temporary change": {temporary: true, turns: 6, log: "lock 00h, unlock 02h"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newTurns(2)
				l := &contested{refuse: func([]inventory.Host) error {
					if hour := time.Now().UTC().Hour(); hour >= 1 && hour < tt.takenUntil {
						return &engine.LockedError{Owner: engine.Owner{Run: "01OTHER"}}
					}
					return nil
				}}
				g := f.engine(t, func(c *engine.Config) { c.Locker = l })
				rb := f.runbook(task("first", kv{Key: "first", Value: "1", Temporary: tt.temporary}), f.upgrade(backwards, func(b *engine.Rolling) {
					b.Hours = &engine.Hours{From: 2 * time.Hour, To: 5 * time.Hour, Location: time.UTC}
				}))
				var err error
				if tt.script {
					s := g.Begin(t.Context(), rb)
					_, err = s.Do(t.Context(), rb.Steps, func(context.Context, *engine.Plan) error { return nil })
					_, err = s.End(t.Context(), err)
				} else {
					_, err = g.apply(t, rb)
				}
				require.Equal(t, tt.turns == 0, err != nil, "%v", err)
				require.Equal(t, tt.log, strings.Join(l.log, ", "))
				require.Len(t, slices.DeleteFunc(f.turns(), func(s string) bool { return strings.Contains(s, "first") }), tt.turns)
			})
		})
	}
}

func TestAHostWithoutARootShellIsLeftOutIfItsTasksContinue(t *testing.T) {
	for onFailure, want := range map[engine.OnFailure][]string{engine.Continue: {"set a x=1"}, engine.Stop: nil} {
		w := newWorld("a", "b")
		l := &contested{refuse: func(hosts []inventory.Host) error {
			if len(hosts) == 1 {
				return nil
			}
			return errors.Join(fmt.Errorf("lease: %w", &transport.UnreachableError{Host: "b", Phase: "become", Cause: errors.New("sudo refused")}))
		}}
		_, err := w.engine(t, func(c *engine.Config) { c.Locker = l }).apply(t, w.runbook(task("one", kv{Key: "x", Value: "1"}, func(t *engine.Task) { t.OnFailure = onFailure })))
		require.Error(t, err)
		require.Equal(t, want, w.notes(), "b has no lease, so it is not changed even if it would answer")
	}
}

func TestASeriesGoesOnWithoutAHostThatHasNoRootShell(t *testing.T) {
	x := kv{Key: "x", Value: "1"}
	continues := func(t *engine.Task) { t.OnFailure = engine.Continue }
	for name, tt := range map[string]struct {
		step       engine.Step
		standalone bool
		want       []string
	}{
		"task on another node": {task("one", x, on("a")), false, []string{"set a x=1"}},
		"task that continues":  {task("one", x, continues), false, []string{"set a x=1"}},
		"without a cluster":    {task("one", x, continues), true, []string{"set a x=1"}},
		"task that needs it":   {task("one", x), false, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld("a", "b")
			rb := w.runbook()
			if tt.standalone {
				rb.Site.Hosts[0].Cluster, rb.Site.Hosts[1].Cluster = "", ""
			}
			l := &contested{refuse: func(hosts []inventory.Host) error {
				if hosts[len(hosts)-1].Name != "b" {
					return nil
				}
				return &transport.UnreachableError{Host: "b", Phase: "become", Cause: errors.New("sudo refused")}
			}}
			s := w.engine(t, func(c *engine.Config) { c.Locker = l }).Begin(t.Context(), rb)
			_, _ = s.Do(t.Context(), []engine.Step{tt.step}, approve)
			_, err := s.Do(t.Context(), []engine.Step{task("two", x, on("b"))}, approve)
			require.ErrorContains(t, err, "sudo refused")
			_, err = s.End(t.Context(), err)
			require.Error(t, err)
			require.Equal(t, tt.want, w.notes())
		})
	}
}
