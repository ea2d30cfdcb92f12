package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/zclconf/go-cty/cty"
)

// scriptRun is a script under way. It is what the script's functions lead to; the changes are the engine's.
type scriptRun struct {
	*session
	*scriptPass
	// current is the session's script, or that of a runbook which it has called.
	current *runbooks.Script
	// prefix begins the names of its steps and tasks; "" for the session's own script.
	prefix  string
	callers []string
	// calledIn are the steps in which the callers have called it.
	calledIn []string
}

// scriptPass is what the scripts of one preview, or of one run, share.
type scriptPass struct {
	series     *engine.Series
	previews   bool
	silent     bool
	dryRun     bool               // see replay.DryRunFunc
	probing    chan struct{}      // has an element while a probe is planned
	identities *identity.Digester // nil outside a trial
	printed    atomic.Bool
	clock      *preview.Clock // nil for the real one
	changed    atomic.Int64   // tasks that have changed something

	mu    sync.Mutex
	names map[string]int         // how many tasks have begun of each name, steps included
	stems map[string]string      // those names by the tasks' paths
	calls map[string]plannedCall // the calls that have asked for the tasks, by the same paths
	notes scriptNotes

	binding sync.Mutex // one call of bindBlocks at a time

	asking      sync.Mutex // one question at a time
	approvedAll bool       // the answer to all further ones is yes

	warnUnapproved sync.Once // warns of requests that nobody has approved
}

func (s *session) newScriptRun(series *engine.Series) *scriptRun {
	pass := &scriptPass{series: series, names: map[string]int{}, stems: map[string]string{}, calls: map[string]plannedCall{}}
	pass.probing = make(chan struct{}, 1)
	return &scriptRun{session: s, scriptPass: pass, current: s.script}
}

// ScriptTime is how long a script may take where nobody says.
const ScriptTime = 24 * time.Hour

// runScript runs the script and ends the run. With an obstacle, it only ends the run.
func (s *session) runScript(ctx context.Context, obstacle error) error {
	s.signals.SetWorking(true)
	defer s.signals.SetWorking(false)
	if s.req.Script.Stepwise {
		if err := s.reviewScript(ctx); err != nil {
			return err
		}
		if err := s.showResume(s.scriptReview.Items); err != nil {
			return err
		}
	}
	run := s.newScriptRun(s.engine.Begin(ctx, s.book))
	if obstacle != nil {
		summary, err := run.series.End(ctx, obstacle)
		return exitAfterReport(engine.ExitCode(summary, err), err)
	}
	err := s.detachNow(ctx)
	if err == nil {
		err = run.interpretRecorded(ctx)
	}
	if err != nil && !errors.Is(err, engine.ErrInterrupted) && !errors.Is(err, engine.ErrHandedOver) {
		s.warn(err.Error())
	}
	for _, text := range run.notes.warnings(err) {
		s.warn(text)
	}
	summary, err := run.series.End(ctx, err)
	code := engine.ExitCode(summary, err)
	if killedAfterChanges := s.past != nil && !s.past.Ended && s.past.Changes > 0; killedAfterChanges && code == engine.ExitFailed {
		code = engine.ExitPartly // as without the kill
	}
	if err != nil {
		return Fail(code, &ScriptError{err})
	}
	return Exit(code)
}

// interpret runs the current script to its end.
func (s *scriptRun) interpret(ctx context.Context) error {
	code := s.current.Code
	if sitecode.Skip(ctx, "runbook "+s.book.Name+": the whole script") {
		return preview.Of(ctx).Note(preview.Gap{File: code.Name, Line: 1, Why: "was not run, so no change is known"}, "")
	}
	if tracker := preview.Of(ctx); tracker != nil {
		defer noteChecking(tracker, code)
	}
	call := s.call()
	if scope := replay.Of(ctx); scope != nil {
		call.Seed = scope.Seed()
	}
	result, err := code.Run(ctx, call)
	if err != nil {
		return err
	}
	if err := s.verdict(result.Verdict); err != nil {
		return fmt.Errorf("%s: %w", code.Name, err)
	}
	return nil
}

// call has limits for a script that waits for hours and does little itself.
func (s *scriptRun) call() lua.Call {
	return lua.Call{
		Limits:  lua.Limits{Time: cmp.Or(s.current.Timeout, ScriptTime), Steps: 2_000_000_000, Memory: 1 << 30, Output: 64 << 20},
		Seed:    s.seed(),
		API:     lua.Declare(s.environment()),
		Globals: s.globals(),
		Print:   s.print,
	}
}

func (s *scriptRun) globals() map[string]lua.Value {
	var args lua.Value = scriptArgsTable(s.req.Script.Words)
	if s.declared() {
		args = scripts.Values(s.current.Args)
	}
	return map[string]lua.Value{"args": args, "checking": s.previews && !s.dryRun}
}

// declared reports whether the current script is the body of a runbook block, not a file of the command line.
func (s *scriptRun) declared() bool { return s.current.Args != cty.NilVal }

// verdictError is a script that has ended itself with fail or retry.
type verdictError struct{ lua.Verdict }

func (e *verdictError) Error() string { return fmt.Sprintf("%s: %s", e.Outcome, e.Reading) }

// verdict is what pass, retry and fail mean where nobody waits for an answer.
func (s *scriptRun) verdict(v *lua.Verdict) error {
	switch {
	case v == nil:
		return nil
	case v.Outcome == lua.Pass:
		if v.Reading != "" {
			s.print(v.Reading)
		}
		return nil
	}
	return &verdictError{*v}
}

func (s *scriptRun) print(line string) {
	s.printed.Store(true)
	if s.silent {
		return
	}
	_ = s.bus.Emit(context.Background(), "", "", event.Note{Text: line, Result: true})
}

// seed makes math.random the same in the same run, and in a saved plan and its run.
func (s *session) seed() uint64 {
	run := s.plannedAt.UTC().Format(time.RFC3339Nano)
	if s.run != nil && s.req.Saved == nil {
		run = s.run.ID()
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(run))
	return h.Sum64()
}

func (s *scriptRun) environment() lua.Environment {
	env := scripts.Runbook(s.series.Target(), s, s.current.HTTP)
	if s.declared() {
		env.Own = func(h lua.Host) bool { return s.targetsHost(h.Name()) }
	}
	if s.clock != nil {
		env.Now = s.clock.Now(env.Now)
		env.Sleep = s.clock.Sleep(env.Sleep)
	}
	env.Secret = s.secret
	if s.libraryOf(s.current) != nil {
		env.Variable, env.Secret = library.NoVariable, library.NoSecret
	}
	if s.prefix != "" {
		env.Undos = calledUndos{env.Undos, s}
	}
	env.Task, env.Steps = s.Task, &scriptSteps{run: s, begun: map[string]time.Time{}}
	env.SaveReport, env.Notify = s.saveReport, s.sendMessage
	env.OnLookup = func(excluded string) { s.updateNotes(func(n *scriptNotes) { n.hiddenByLimit = excluded }) }
	env.Send = s.sendHTTPRequest
	return env
}

func (s *session) secret(ctx context.Context, name string) (value secret.String, err error) {
	err = s.c.View.Suspend(func() error { // a passphrase may be asked for
		value, err = s.doc.Secret(ctx, name)
		return err
	})
	s.c.Secrets.Add(value)
	return value, err
}
