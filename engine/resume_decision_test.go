package engine_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const runsAgain = " runs again, although it has succeeded on this host before the resume"

// siteWithUndo begins with a task on a, which sets the key "mute" and registers an undo that sets "unmute".
func siteWithUndo(t *testing.T, req undo.Request) *site {
	t.Helper()
	req.Origin.Kind = undo.Command
	req.On = "a"
	req.Command = transport.Command{Argv: []string{"set", "unmute", "1"}}
	plan := func(ctx context.Context, t module.Target, a execArgs) ([]module.Change, error) {
		changes, err := planExec(ctx, t, a)
		for i, c := range changes {
			changes[i].Apply = func(ctx context.Context, t module.Target) error {
				if err := t.Undos().RegisterUndo(ctx, req); err != nil {
					return err
				}
				return c.Apply(ctx, t)
			}
		}
		return changes, err
	}
	s := siteOf(t, `task "exec" "mute" {{ hosts = ["a"]; key = "mute" }}; `+growThenLast)
	s.unattended = true
	s.adjust = func(rb *engine.Runbook) {
		rb.Tasks()[0].Module = module.Define(module.Spec{Name: "exec"}, module.Funcs[execArgs, kvOut]{Plan: plan})
	}
	return s
}

func (s *site) failAtLastTask() {
	s.t.Helper()
	s.failOn("a", "last")
	require.Error(s.t, s.start().run())
	s.failOn("a", "")
}

// cutJournalAt leaves the journal as after a kill before the first event of a kind.
func (s *site) cutJournalAt(body event.Body) {
	s.journal = s.journal[:slices.IndexFunc(s.journal, func(e event.Event) bool { return e.Body.Kind() == body.Kind() })]
}

func TestAPendingUndoRepeatsNothing(t *testing.T) {
	s := siteWithUndo(t, undo.Request{})
	s.start(oneAtATime).runUntil("a", "run last=1")
	require.Equal(t, ",,", s.values("unmute"), "an undo must not run unless the journal has its start")
	s.failAtLastTask()
	assert.Equal(t, []string{"a", "abc", "1,,"}, []string{s.writers("mute"), s.writers("disk"), s.values("unmute")})

	// Now the undo has run, so the work starts over, but only once.
	s.start(oneAtATime).runUntil("a", "run last=1")
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"aa", "aabc"}, []string{s.writers("mute"), s.writers("disk")})
	assert.Empty(t, event.Fold(s.journal).Pending)
}

func TestARenewalRestartsWithoutLaterCommands(t *testing.T) {
	s := siteWithUndo(t, undo.Request{Every: time.Hour, Renew: func(context.Context) error { return nil }})
	s.start(oneAtATime).runUntil("a", "run last=1")
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"aa", "abc"}, []string{s.writers("mute"), s.writers("disk")})
}

func TestACommandAfterAnAlwaysUndoAsks(t *testing.T) {
	s := siteWithUndo(t, undo.Request{Origin: undo.Origin{Always: true}})
	s.failAtLastTask()
	assert.Equal(t, []string{"grow a may_follow"}, s.start().decisions(resume.Ask))
	require.NoError(t, s.start(continuing).run())
	assert.Equal(t, []string{"aa", "abc"}, []string{s.writers("mute"), s.writers("disk")})
}

func TestAnUndoThatHasBegunStartsTheWorkOver(t *testing.T) {
	for name, ending := range map[string][]event.Body{
		"a kill":          nil,
		"a second Ctrl-C": {event.Interrupted{Count: 2}, event.RunDone{Status: event.Cancelled}},
	} {
		s := siteWithUndo(t, undo.Request{})
		s.failAtLastTask()
		s.cutJournalAt(event.UndoDone{})
		for _, body := range ending {
			s.journal = append(s.journal, event.Event{Body: body})
		}
		require.NoError(t, s.start().run(), name)
		assert.Equal(t, []string{"aa", "aabc"}, []string{s.writers("mute"), s.writers("disk")}, name)
	}
}

func TestAKillBeforeAnUndoRepeatsNothing(t *testing.T) {
	s := siteWithUndo(t, undo.Request{})
	s.failAtLastTask()
	s.cutJournalAt(undo.Started{})
	p := s.start()
	assert.Empty(t, p.decisions(resume.StartOver))
	assert.Empty(t, p.decisions(resume.Ask))
}

func TestAKillDuringAnAlwaysUndoAfterASuccess(t *testing.T) {
	s := siteWithUndo(t, undo.Request{Origin: undo.Origin{Always: true}})
	require.NoError(t, s.start().run())
	s.cutJournalAt(event.UndoDone{})
	require.NoError(t, s.start().run())
	assert.Equal(t, "aa", s.writers("mute"))
	assert.Empty(t, event.Fold(s.journal).Pending)
}

func TestAPendingUndoOfAnOlderVersionStartsTheWorkOver(t *testing.T) {
	s := siteWithUndo(t, undo.Request{})
	s.start(oneAtATime).runUntil("a", "run last=1")
	event.Fold(s.journal).Pending[0].Undo.Origin.RecordsStart = false
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"aa", "aabc"}, []string{s.writers("mute"), s.writers("disk")})
}

func TestACrashReplayWarnsOfEachRepeatedCommand(t *testing.T) {
	s := siteWithUndo(t, undo.Request{})
	s.failAtLastTask()
	s.cutJournalAt(event.RunDone{})
	p := s.start()
	assert.Equal(t, []string{"mute a undone", "grow a follows_change"}, p.decisions(resume.StartOver))
	require.NoError(t, p.run())
	assert.Equal(t, []string{"task mute" + runsAgain, "task grow" + runsAgain}, p.warnings())
}

// luaModule has the footprint of a module written in Lua.
type luaModule struct{ module.Module }

func (luaModule) Footprint() traits.Footprint {
	return traits.Footprint{Reads: traits.Anything, Writes: traits.Anything}
}

func TestAnImperativeChangeOfALuaModuleStaysFinished(t *testing.T) {
	send := func(ctx context.Context, t module.Target, _ serveArgs) ([]module.Change, error) {
		return planExec(ctx, t, execArgs{Key: "sent", Value: "1"})
	}
	s := siteOf(t, `task "object" "send" {{ hosts = ["a"]; value = "1" }}; `+growThenLast)
	s.adjust = func(rb *engine.Runbook) {
		rb.Tasks()[0].Module = luaModule{module.Define(module.Spec{Name: "object"}, module.Funcs[serveArgs, kvOut]{Plan: send})}
	}
	s.start(oneAtATime).runUntil("a", "run last=1")
	s.failAtLastTask()
	s.failAtLastTask()
	assert.Equal(t, "a", s.writers("sent"))

	p := s.start(edited, continuing)
	require.NoError(t, p.run())
	assert.Equal(t, []string{"task send" + runsAgain}, p.warnings())
	assert.Equal(t, "abc", s.writers("disk"))
}

func TestAnUndoWithoutAnAnswerStartsTheWorkOver(t *testing.T) {
	for _, ending := range []error{context.Canceled, context.DeadlineExceeded, io.ErrUnexpectedEOF} {
		s := siteWithUndo(t, undo.Request{})
		interrupts := make(chan struct{}, 2)
		s.machines["a"].onSet = func(ctx context.Context, key, _ string) error {
			if key == "last" {
				return errors.New("it broke")
			}
			if key != "unmute" {
				return nil
			}
			if errors.Is(ending, context.Canceled) {
				interrupts <- struct{}{}
				interrupts <- struct{}{}
				<-ctx.Done()
			}
			return ending
		}
		require.Error(t, s.start(func(c *engine.Config) { c.Interrupts = interrupts }).run())
		assert.Equal(t, []string{"mute a undone", "grow a follows_change"}, s.start().decisions(resume.StartOver), ending)
	}
}

func TestARenewedChangeIsUndoneWithoutAJournal(t *testing.T) {
	s := siteWithUndo(t, undo.Request{Every: time.Hour, Renew: func(context.Context) error { return nil }})
	s.start(oneAtATime).runUntil("a", "run last=1")
	assert.Equal(t, "1,,", s.values("unmute"))
}

func TestAManualRunNeedsNoJournalForItsUndo(t *testing.T) {
	s := siteWithUndo(t, undo.Request{})
	s.unattended = false
	s.start(oneAtATime).runUntil("a", "run last=1")
	assert.Equal(t, "1,,", s.values("unmute"))
	assert.Equal(t, []string{"mute a undone", "grow a follows_change"}, s.start().decisions(resume.StartOver))
}
