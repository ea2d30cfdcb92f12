package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/zclconf/go-cty/cty"
)

// A pass is one execution of a Lua runbook. There are three kinds:
//
//   - A preview only plans the script's tasks, and so produces the plan (previewScript).
//   - A dry run is a silent preview, with which a resume checks the earlier work (newDryRunner).
//   - The real run applies the tasks (runScript).
//
// A script can call another Lua runbook, as in task("backup"). Each of the two scripts then has its own scriptRun, and they
// share the scriptPass.

// scriptRun implements the Lua functions of one script, such as task and print.
type scriptRun struct {
	*session
	*scriptPass
	current *runbooks.Script

	// These fields are set only if another script has called the current one.
	prefix      string     // starts the names of its steps and tasks, such as "backup/"
	callers     []string   // the chain of called runbooks, for detecting recursion
	calledIn    []string   // the callers' Lua steps that enclose the call
	callerHosts [][]string // the hosts of each caller, which limit built-in runbooks
}

// scriptPass is the state of one pass.
type scriptPass struct {
	series   *engine.Series // plans or applies the tasks
	previews bool           // the tasks are only planned
	silent   bool           // print shows nothing
	printed  atomic.Bool    // the script has called print, even silently
	clock    *preview.Clock // nil for the real clock
	changed  atomic.Int64   // counts the tasks with changes

	dryRun     bool
	probing    chan struct{}      // lets a dry run plan only one task at a time
	identities *identity.Digester // digests task arguments in a dry run

	// Repeated tasks are numbered: the paths "job/file" and "job/file-2" both have the stem "job/file".
	mu    sync.Mutex
	names map[string]int         // the number of tasks, by stem
	stems map[string]string      // by task path
	calls map[string]plannedCall // by task path
	notes scriptNotes

	binding sync.Mutex // serializes bindBlocks

	asking      sync.Mutex // serializes the prompts for approval
	approvedAll bool       // the user has approved all further tasks
}

func (s *session) newScriptRun(series *engine.Series) *scriptRun {
	pass := &scriptPass{series: series, names: map[string]int{}, stems: map[string]string{}, calls: map[string]plannedCall{}}
	pass.probing = make(chan struct{}, 1)
	return &scriptRun{session: s, scriptPass: pass, current: s.script}
}

// ScriptTime is the default timeout of a script.
const ScriptTime = 24 * time.Hour

// runScript runs the script and ends the run. If its plan is blocked, the run ends with that error instead.
func (s *session) runScript(ctx context.Context, blocked error) error {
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
	if blocked != nil {
		summary, err := run.series.End(ctx, blocked)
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
		code = engine.ExitPartly // the changes of the killed process count too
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
	call := s.luaCall()
	if scope := replay.Of(ctx); scope != nil {
		call.Seed = scope.Seed()
	}
	result, err := code.Run(ctx, call)
	if err != nil {
		return err
	}
	if err := s.handleVerdict(result.Verdict); err != nil {
		return fmt.Errorf("%s: %w", code.Name, err)
	}
	return nil
}

// luaCall returns the interpreter's settings. The limits suit a script that waits for hours and computes little.
func (s *scriptRun) luaCall() lua.Call {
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
	if s.hasRunbookBlock() {
		args = scripts.Values(s.current.Args)
	}
	return map[string]lua.Value{"args": args, "checking": s.previews && !s.dryRun}
}

// hasRunbookBlock reports whether the current script is the body of a runbook block, not a file of the command line.
func (s *scriptRun) hasRunbookBlock() bool { return s.current.Args != cty.NilVal }

// verdictError reports that a script has called fail() or retry().
type verdictError struct{ lua.Verdict }

func (e *verdictError) Error() string { return fmt.Sprintf("%s: %s", e.Outcome, e.Reading) }

// handleVerdict handles a script that ends like a gate, with pass(), retry() or fail(). A runbook is not retried, so only
// pass() is a success.
func (s *scriptRun) handleVerdict(v *lua.Verdict) error {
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
	if s.hasRunbookBlock() {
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

// scriptNotes collects facts that may explain a surprising result of a Lua script, such as a refused task whose error
// the script has caught. They are shown as warnings when the script ends.
type scriptNotes struct {
	unstarted     []unstartedTask
	skipped       string   // the last command or request that --check did not perform
	hiddenByLimit string   // the host that --limit hid from the last call of hosts()
	warnedHosts   []string // nodes of other clusters that have had their warning
}

// unstartedTask is a task that was refused or not approved.
type unstartedTask struct {
	name string
	err  error
}

// warnings are the notes that apply to a script that ended with the error failed, which may be nil.
func (n scriptNotes) warnings(failed error) []string {
	var all []string
	for _, t := range n.unstarted {
		if failed == nil || !strings.Contains(failed.Error(), t.err.Error()) {
			all = append(all, fmt.Sprintf("task %s did not start: %s", t.name, t.err))
		}
	}
	if n.hiddenByLimit != "" && failed != nil {
		all = append(all, fmt.Sprintf("hosts() did not return %s because --limit excludes it; add it to --limit, or skip hosts that are not found", n.hiddenByLimit))
	}
	if n.skipped != "" {
		all = append(all, fmt.Sprintf(
			"calls that may change something were skipped and returned empty output (last: %s); pass {changes = false} to calls that only read", n.skipped))
	}
	return all
}

func (s *scriptRun) updateNotes(update func(*scriptNotes)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	update(&s.notes)
}
