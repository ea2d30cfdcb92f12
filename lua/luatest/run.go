package luatest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/lua"
)

// Test is one test of a file.
type Test struct {
	Name string
	Line int
}

// Call is how a test is run.
type Call struct {
	Limits lua.Limits
	Bench  Bench
	Print  func(line string)
}

// Tests lists the tests of a script. For that the script runs, but none of its tests.
func Tests(ctx context.Context, script *lua.Script, limits lua.Limits) ([]Test, error) {
	r := &running{wanted: -1}
	_, err := script.Run(ctx, lua.Call{Limits: limits, API: r.api()})
	return r.tests, err
}

// Run runs the n-th test of a script, counted from 0. Its error is an *lua.Error.
func Run(ctx context.Context, script *lua.Script, n int, c Call) error {
	r := &running{wanted: n, bench: c.Bench}
	result, err := script.Run(ctx, lua.Call{Limits: c.Limits, Print: c.Print, API: r.api(), Then: func() *lua.Function {
		r.begun = true
		return r.body
	}})
	at := &lua.Error{File: script.Name}
	if n < len(r.tests) {
		at.Line = r.tests[n].Line
	}
	switch {
	case err != nil:
		return err
	case r.body == nil:
		at.Message = "the file declares different tests each time it is read"
	case result.Verdict == nil:
		return nil
	case result.Verdict.Outcome == lua.Fail:
		at.Message = result.Verdict.Reading
	default:
		// It ended there, whatever stood behind it: that is no test that has passed.
		at.Message = fmt.Sprintf("%s(%q) ended the test: use this function only in gates", result.Verdict.Outcome, result.Verdict.Reading)
	}
	return at
}

// running is one run of a test file.
type running struct {
	wanted int // the test to run; -1 to list them
	bench  Bench
	tests  []Test
	body   *lua.Function // of the wanted test
	begun  bool

	mu   sync.Mutex
	lab  Lab // the last one that was built; nil before
	last Outcome
}

// add is the function test.
func (r *running) add(_ context.Context, args []lua.Value) ([]lua.Value, error) {
	name, body := strings.TrimSpace(args[0].(string)), args[1].(*lua.Function)
	switch {
	case r.begun:
		return nil, errors.New("cannot be nested in another test")
	case name == "" || strings.ContainsAny(name, "\n\r"):
		return nil, errors.New("the test's name must be a single, non-empty line")
	}
	for _, t := range r.tests {
		if t.Name == name {
			return nil, fmt.Errorf("line %d already declares the test %q", t.Line, name)
		}
	}
	if len(r.tests) == r.wanted {
		r.body = body
	}
	r.tests = append(r.tests, Test{Name: name, Line: body.Line()})
	return nil, nil
}

// build is the function lab.
func (r *running) build(ctx context.Context, args []lua.Value) ([]lua.Value, error) {
	if !r.begun {
		return nil, errors.New("a lab belongs to one test: build it inside the test's function")
	}
	o, err := options(args[0].(map[string]lua.Value))
	if err != nil {
		return nil, err
	}
	made, err := r.bench.Build(ctx, o)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lab = made
	return []lua.Value{&labObject{Lab: made, test: r}}, nil
}

// environment is that of the last lab. Before there is one, nothing can be reached and time is real.
func (r *running) environment() lua.Environment {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lab == nil {
		return lua.Environment{}
	}
	return r.lab.Environment()
}

func (r *running) now() time.Time {
	if now := r.environment().Now; now != nil {
		return now()
	}
	return time.Now()
}

func (r *running) sleep(ctx context.Context, d time.Duration) error {
	if sleep := r.environment().Sleep; sleep != nil {
		return sleep(ctx, d)
	}
	return wait.Sleep(ctx, d)
}

// told remembers what a command printed last: failures need not show it again.
func (r *running) told(o Outcome) []lua.Value {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = o
	gates := make([]lua.Value, len(o.Readings))
	for i, g := range o.Readings {
		gates[i] = map[string]lua.Value{"gate": g.Gate, "host": g.Host, "saw": g.Saw, "open": g.Open}
	}
	return []lua.Value{map[string]lua.Value{"exit": o.Exit, "output": o.Output, "changes": o.Changes, "gates": gates}}
}

func (r *running) shown(text string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return text != "" && text == r.last.Output
}
