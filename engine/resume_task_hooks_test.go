package engine_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const growThenLast = `task "exec" "grow" {{ key = "disk" }}
	task "exec" "last" {{ key = "last" }}`

// siteWithTaskHooks gives the first task a before script that sets the key "out", and an after script that sets "in".
func siteWithTaskHooks(t *testing.T, tasks string) *site {
	t.Helper()
	s := siteOf(t, tasks)
	s.adjust = func(rb *engine.Runbook) {
		first := rb.Tasks()[0]
		first.Before = hook("before", kv{Key: "out", Value: "1"})
		first.After = hook("after", kv{Key: "in", Value: "1"})
	}
	return s
}

func TestACommandWithBeforeAndAfterScriptsIsNotRepeated(t *testing.T) {
	for _, failing := range []string{"out", "disk", "in", "last"} {
		s := siteWithTaskHooks(t, growThenLast)
		s.failOn("b", failing)
		require.Error(t, s.start().run())
		s.failOn("b", "")
		require.NoError(t, s.start().run(), failing)
		want := "abc"
		if failing == "disk" {
			want = "abbc" // The failed attempt counts too.
		}
		assert.Equal(t, want, s.writers("disk"), failing)
		assert.Equal(t, "1,1,1", s.values("in"), failing)
	}
	for _, killedAt := range []string{"run disk=1", "after: set in to 1", "run last=1"} {
		s := siteWithTaskHooks(t, growThenLast)
		s.start(oneAtATime).runUntil("b", killedAt)
		require.NoError(t, s.start().run(), killedAt)
		assert.Equal(t, []string{"abc", "abc", "abc"}, []string{s.writers("disk"), s.writers("in"), s.writers("last")}, killedAt)
	}
}

func TestABeforeScriptDoesNotFinishItsItem(t *testing.T) {
	s := siteWithTaskHooks(t, `task "exec" "grow" {{ for_each = ["disk"]; key = each.value }}`)
	s.failOn("b", "disk")
	require.Error(t, s.start().run())
	assert.Len(t, s.start().decisions(resume.Retry), 1)
}

func TestACommandIsRepeatedWhereTheUndoOfItsBeforeScriptHasRun(t *testing.T) {
	for _, c := range []struct {
		kind            undo.Kind
		always, dropped bool
		writers         string
	}{
		{kind: undo.Command, writers: "abbc"},
		{kind: undo.Command, always: true, writers: "abc"},
		{kind: undo.Command, dropped: true, writers: "abc"},
		{kind: undo.AfterHook, writers: "abc"},
	} {
		s := siteWithTaskHooks(t, growThenLast)
		s.failOn("b", "in")
		require.Error(t, s.start().run())
		s.failOn("b", "")
		origin := &undo.Origin{Kind: c.kind, Always: c.always, Host: "b", Hook: "before"}
		s.journal = append(s.journal,
			event.Event{Step: "site/grow", Host: "b", Body: event.UndoRegistered{ID: "u", Undo: module.Undo{Origin: origin}}},
			event.Event{Host: "b", Body: event.UndoDone{ID: "u", ByChange: c.dropped}})
		require.NoError(t, s.start().run())
		assert.Equal(t, c.writers, s.writers("disk"), "%+v", c)
		lateNotice := func(cfg *engine.Config) {
			cfg.Past.Reverted(event.Pending{Step: "site/grow", Undo: module.Undo{Origin: origin}})
		}
		assert.Empty(t, s.start(lateNotice).decisions(resume.StartOver), "%+v", c)
	}
}

func TestALoopWithBeforeAndAfterScriptsRepeatsNoItem(t *testing.T) {
	const loop = `task "exec" "grow" {{ for_each = ["x", "y"]; key = each.value }}`
	const last = `; task "exec" "last" {{ key = "last" }}`
	for _, tasks := range []string{loop + last, `rolling "r" {{ over = ["a", "b", "c"]; ` + loop + last + ` }}`} {
		for _, stop := range []string{"out", "y", "in", "last", "run y=1", "after: set in to 1", "run last=1"} {
			s := siteWithTaskHooks(t, tasks)
			if isKill := strings.Contains(stop, " "); isKill {
				s.start(oneAtATime).runUntil("b", stop)
			} else {
				s.failOn("b", stop)
				require.Error(t, s.start().run())
				require.Error(t, s.start().run())
				s.failOn("b", "")
			}
			require.NoError(t, s.start().run(), stop)
			assert.Equal(t, []string{"abc", "1,1,1", "1,1,1"}, []string{s.writers("x"), s.values("y"), s.values("in")}, stop+": "+tasks)
		}
	}
}
