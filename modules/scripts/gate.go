package scripts

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed gate.md
var gateDoc string

type gateArgs struct {
	Script  schema.Path              `hcl:"script,optional" doc:"The Lua file, relative to the HCL file, or a built-in \"pxrun:NAME\". Only a gate block with \"guests\" may omit it."`
	Within  time.Duration            `hcl:"within,optional" default:"5m" min:"0s" doc:"How long pxrun keeps repeating the script after retry()."`
	Limit   time.Duration            `hcl:"limit,optional" default:"1m" min:"1s" doc:"Timeout for each attempt."`
	Args    map[string]string        `hcl:"args,optional" doc:"Values for the script's table \"args\"."`
	HTTP    bool                     `hcl:"http,optional" doc:"Allow HTTP requests from pxrun's machine."`
	Secrets map[string]secret.String `hcl:"secrets,optional" doc:"Secrets that the script can read with secret(name)."`

	Guests   *guarded `hcl:"guests,optional" doc:"Check only hosts that have a guest with this tag." example:"tag(\"postgres\")"`
	Anywhere bool     `hcl:"anywhere,optional" doc:"With \"guests\", check the other hosts too."`

	origin origin `hcl:"-"`
}

// Traits implements traits.Declarer.
func (gateArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Checks, Rank: 6, Guards: true}
}

// Validate checks what a built-in script is asked for.
func (a gateArgs) Validate() error {
	if a.Script == "" && a.Guests == nil {
		return errNoScript
	}
	return checkBuiltIn(a.Script, a.Args)
}

var errNoScript = errors.New(`the argument "script" is required, except in a gate block with "guests"`)

// CheckScripts reads the script and what it can require.
func (a gateArgs) CheckScripts(uses func(path string, text []byte)) *schema.Error {
	if a.Script == "" {
		return nil
	}
	return a.origin.checkOwn(a.Script, uses)
}

// ScriptWarnings are the likely mistakes in the script.
func (a gateArgs) ScriptWarnings() []*schema.Error {
	return a.origin.unsetGlobals(a.Script, "args", "self", "guests")
}

func newGate() module.Module {
	return module.Define(module.Spec{
		Name: "gate", Summary: "Run a Lua check that decides whether the run may continue", Doc: gateDoc,
		Purpose: module.Check,
	}, module.Funcs[gateArgs, struct{}]{Plan: planGate})
}

// planGate asks while a task is performed, too: then a gate that is closed for now is asked again.
func planGate(ctx context.Context, t module.Target, a gateArgs) ([]module.Change, error) {
	g := newQuestion(ctx, t, a, nil)
	if err := g.requireTag(ctx, t); err != nil || g.asked.Moment == module.OtherGuest {
		return nil, err
	}
	if a.Script == "" {
		if g.asked.Name == "" {
			return nil, errNoScript
		}
		isConcerned := g.unconcerned(ctx, t) == nil
		if !isConcerned || !g.isHeldUp || (g.asked.MayOpen && !t.Performing()) {
			return nil, nil
		}
		return nil, g.excuse(t, &module.Refusal{
			Host: g.host, Gate: g.name(), Saw: "a drain keeps one of the gate's guests stopped", Want: "one stopped guest at a time",
			Look: "pxrun status", Fix: "return that guest's node to service",
		})
	}
	var err error
	if g.script, err = a.origin.compile(a.Script); err != nil {
		return nil, err
	}
	// A built-in script is skipped too: the site's arguments tell it what to run, and where to send secrets.
	if sitecode.Skip(ctx, "task "+t.Task()+": the gate "+nameOf(a.Script)) {
		return g.later("the plan did not run the script"), nil
	}
	if answer := tryout.Of(ctx); answer != nil {
		*answer = g.try(ctx, t)
		return nil, nil
	}
	if t.Performing() {
		return nil, g.wait(ctx, t)
	}
	early := forecast.Of(t).Any()
	if early && g.asked.Moment != module.Leaving && (a.Guests == nil || g.args.Anywhere) {
		return g.later("earlier tasks change the state that the gate checks"), nil
	}
	v, err := g.ask(ctx, t)
	if a.HTTP && err == nil {
		t.Record(g.host, module.Reading{Saw: nameOf(a.Script) + " may send HTTP requests", OK: true})
	}
	switch {
	case g.posts.refused.Load() != nil:
		return g.later(err.Error()), nil //nolint:nilerr // the run asks it
	case err != nil || v.Outcome == lua.Pass:
	case g.isExcused:
	case v.Outcome == lua.Retry:
		t.Warn(g.host, fmt.Sprintf("%s does not pass yet: %s; the run will wait for up to %s", g.name(), v.Reading, humanize.Span(a.Within)))
		return g.later("the gate does not pass yet"), nil
	case early, g.asked.MayOpen && g.asked.Moment != module.Anytime:
		t.Warn(g.host, fmt.Sprintf("%s currently fails: %s; pxrun checks this gate again during the run", g.name(), v.Reading))
		return g.later("the gate currently fails"), nil
	}
	return nil, g.excuse(t, g.closed(v, err))
}

// later stands in a plan for a question that only the run can have answered.
func (g *question) later(why string) []module.Change {
	return []module.Change{{
		ID: g.host + "/gate", Host: g.host, Action: module.Run, Summary: "run the check " + nameOf(g.args.Script), Imperative: true, Asks: true, Predicted: why,
		Shown: maySend(g.args.HTTP, "run the check "+nameOf(g.args.Script)),
		Apply: func(ctx context.Context, t module.Target) error {
			return newQuestion(ctx, t, g.args, g.script).wait(ctx, t)
		},
	}}
}

// question is what one task asks about one host.
type question struct {
	args   gateArgs
	script *lua.Script
	host   string
	task   string
	call   lua.Call
	posts  postGuard
	asked  module.GateQuestion
	// problem names the closed gate. It is nil for a gate that cannot be accepted.
	problem *checks.Problem
	// isExcused says that the run continues whatever the answer is.
	isExcused bool
	// isHeldUp says that pxrun keeps one of the gate's guests stopped, so that waiting cannot help.
	isHeldUp bool
}

func newQuestion(ctx context.Context, t module.Target, a gateArgs, script *lua.Script) *question {
	g := &question{args: a, script: script, host: t.Host().Name, task: t.Task()}
	g.posts.planning = !t.Performing()
	g.call = newCall(t, access{origin: a.origin, secrets: a.Secrets, http: a.HTTP, posts: &g.posts}, a.Args, a.Limit)
	g.asked = sitegate.QuestionOf(ctx, t, g.host)
	g.args.Anywhere = a.Anywhere || g.asked.Moment == module.Back || g.asked.Moment == module.Between
	// A person's rollback that has not opened the gate must not go on to the next node.
	if g.asked.Moment == module.Anytime || g.asked.Moment == module.Back && !t.Upgrade().RollsItselfBack() {
		g.asked.Repairs = false
	}
	if g.asked.Moment != module.Anytime || t.Block() != nil {
		g.problem = new(sitegate.Problem(g.host, cmp.Or(g.asked.Name, g.task)))
		g.isExcused = g.asked.Repairs || accept.PolicyOf(t).Allows(*g.problem)
	}
	// Between two restarts, even an excused gate gives the first guest its time.
	if t.Situation().Urgent || g.isExcused && g.asked.Moment != module.Between {
		g.args.Within = 0
	}
	return g
}

// excuse gives the refusal of a closed gate its name. It returns nil if the run continues despite the gate.
func (g *question) excuse(t module.Target, closed error) error {
	r, ok := errors.AsType[*module.Refusal](closed)
	if !ok || g.problem == nil {
		return closed
	}
	if g.asked.Repairs {
		t.Warn(g.host, g.name()+" is closed, but does not stop the rollback: "+r.Saw)
		return nil
	}
	if refused := accept.RefuseProblem(t, accept.PolicyOf(t), *g.problem, r); len(refused) > 0 {
		return refused[0]
	}
	return nil
}

// errNoVerdict closes a gate whose script forgot to say something.
var errNoVerdict = errors.New("the script ended without calling pass(), retry() or fail()")

// name is what people are told: the script alone may serve many tasks.
func (g *question) name() string {
	if g.args.Script == "" {
		return "the gate " + g.asked.Name
	}
	if g.task == "" {
		return "the gate " + nameOf(g.args.Script)
	}
	return "the gate " + nameOf(g.args.Script) + " of task " + g.task
}

// ask runs the script once, if it is to be asked about the host. A verdict of fail is no error.
func (g *question) ask(ctx context.Context, t module.Target) (*lua.Verdict, error) {
	began := time.Now()
	v, err := g.unconcerned(ctx, t), error(nil)
	if v == nil {
		v, err = g.answer(ctx)
	}
	if later := g.posts.refused.Load(); later != nil {
		return nil, later
	}
	r := module.Reading{Gate: nameOf(g.args.Script), Want: "pass", Took: max(time.Since(began), 1)}
	if err != nil {
		r.Saw = err.Error()
	} else {
		r.Saw, r.OK = v.Reading, v.Outcome == lua.Pass
	}
	t.Record(g.host, r)
	return v, err
}

func (g *question) answer(ctx context.Context) (*lua.Verdict, error) {
	result, err := g.script.Run(ctx, g.call)
	if result.LeftOut {
		return &lua.Verdict{Outcome: lua.Pass, Reading: "skipped, because this run sends no requests to the gate's server"}, nil
	}
	if errors.Is(err, outside.ErrNoResponse) {
		return &lua.Verdict{Outcome: lua.Retry, Reading: err.Error()}, nil
	}
	if err == nil && result.Verdict == nil {
		err = errNoVerdict
	}
	return result.Verdict, err
}

// closed is the refusal of a gate that did not say pass; nil if it did.
func (g *question) closed(v *lua.Verdict, err error) error {
	r := &module.Refusal{
		Host: g.host, Gate: g.name(), Want: "the gate passes", Look: lookAt(g.args.Script),
		Fix: "resolve the problem that the gate reports",
	}
	switch {
	case errors.Is(err, errNoVerdict):
		r.Saw, r.Fix = err.Error(), "end the script with a call to pass(), retry() or fail()"
	case err != nil:
		failed, ok := errors.AsType[*lua.Error](err)
		if !ok {
			return err
		}
		r.Saw, r.Want = "Lua error in "+failed.Error(), "the script runs without an error"
		r.Fix = "resolve the error in " + failed.File
		if failed.Line > 0 {
			r.Fix += fmt.Sprintf(", line %d", failed.Line)
		}
	case v.Outcome == lua.Pass:
		return nil
	default:
		r.Saw = cmp.Or(v.Reading, "the script called "+string(v.Outcome)+" without a message")
	}
	return r
}

// late says of the refusal of a gate that was asked until the time was over how long that was.
func (g *question) late(closed error) error {
	if r, ok := errors.AsType[*module.Refusal](closed); ok && !g.isHeldUp {
		r.Want += " within " + humanize.Span(g.args.Within)
		r.Fix += "; if it only needs more time, increase \"within\""
	}
	return closed
}

// The pauses between two questions when the script names none.
const (
	firstPause = time.Second
	lastPause  = 30 * time.Second
)

// wait asks until the gate is open, says fail, or the time is over.
func (g *question) wait(ctx context.Context, t module.Target) (failed error) {
	saw, end := t.Output().ReportWait(ctx, "the gate opens", g.args.Within)
	defer func() { end(failed) }()
	pause, waited := firstPause, time.Duration(0)
	tell := func(host, text string) { t.Output().Tell(host, text) } // the first time everybody should know what the run waits for
	for {
		began := time.Now()
		v, err := g.ask(ctx, t)
		waited += time.Since(began)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		closed := g.closed(v, err)
		if closed == nil || err != nil || v.Outcome == lua.Fail {
			return g.excuse(t, closed)
		}
		next := pause
		if v.After > 0 {
			next = v.After
		}
		if waited >= g.args.Within || g.isHeldUp {
			return g.excuse(t, g.late(closed))
		}
		next = min(next, g.args.Within-waited)
		tell(g.host, fmt.Sprintf("%s: %s; retrying in %s", nameOf(g.args.Script), v.Reading, humanize.Span(next.Round(100*time.Millisecond))))
		tell = t.Log
		saw(&module.ClosedGatesError{Gates: []string{nameOf(g.args.Script)}, Cause: errors.New(v.Reading)})
		if err := t.Sleep(ctx, next); err != nil {
			return err
		}
		waited += next
		pause = min(2*pause, lastPause)
	}
}
