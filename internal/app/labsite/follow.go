package labsite

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
)

// follower goes along with the expressions of a run. It tells the lab what only the run knows, and leaves out what needs
// a result that the lab cannot give. So neither the engine nor a module has to know of the lab.
type follower struct {
	*Access
	tasks map[string]*engine.Task // by path

	mu    sync.Mutex
	blank map[string]bool // the paths of the tasks that have no true result
	notes map[string]bool
}

// Follow returns a copy of a runbook for a run on this lab. Call Expect first.
func (l *Access) Follow(book *engine.Runbook) *engine.Runbook {
	l.follower = &follower{Access: l, tasks: map[string]*engine.Task{}, blank: map[string]bool{}, notes: map[string]bool{}}
	book = new(*book)
	book.Steps = l.follower.steps(book.Steps)
	return book
}

func (f *follower) steps(steps []engine.Step) []engine.Step {
	steps = slices.Clone(steps)
	for i, step := range steps {
		switch s := step.(type) {
		case *engine.Task:
			f.tasks[s.Path] = s
			steps[i] = f.task(s)
		case *engine.Parallel:
			s = new(*s)
			s.Steps, steps[i] = f.steps(s.Steps), s
		case *engine.Rolling:
			s = new(*s)
			s.Steps, s.Between, steps[i] = f.steps(s.Steps), f.steps(s.Between), s
		}
	}
	return steps
}

func (f *follower) task(t *engine.Task) *engine.Task {
	if t.Refers == nil || t.Args == nil {
		return t
	}
	refs, followed := t.Refers(nil), *t
	followed.Args = func(s engine.Scope) (any, *engine.Unknown, diag.List) {
		args, unknown, problems := t.Args(s)
		if args != nil && s.Host != nil && !problems.HasErrors() {
			if t.NeedsFacts || len(refs) > 0 {
				f.tell(t, s, args)
			}
			args = f.ownFiles(args)
		}
		return args, unknown, problems
	}
	if !slices.ContainsFunc(refs, f.mayBeBlank) {
		return &followed
	}
	f.blank[t.Path] = false
	if t.Hosts != nil {
		followed.Hosts = unlessBlank(f, t, []string{}, t.Hosts)
	}
	if t.Items != nil {
		followed.Items = unlessBlank(f, t, nil, t.Items)
	}
	when := t.When
	if when == nil {
		when = func(engine.Scope) (bool, *engine.Unknown, diag.List) { return true, nil, nil }
	}
	followed.When = unlessBlank(f, t, false, when)
	return &followed
}

// printed reports whether later tasks use what a command prints.
func printed(t *engine.Task) bool {
	return !t.ShowsReads && slices.Contains([]string{"command", "script"}, t.Module.Spec().Name)
}

func (f *follower) mayBeBlank(r engine.Ref) bool {
	_, dependent := f.blank[r.Path]
	return dependent || f.tasks[r.Path] != nil && printed(f.tasks[r.Path])
}

type expression[T any] = func(engine.Scope) (T, *engine.Unknown, diag.List)

// unlessBlank is an expression of a task that gives none once the task cannot do without something untried. A task that only
// stores an untried output goes on, since others may need what it makes.
func unlessBlank[T any](f *follower, t *engine.Task, none T, evaluate expression[T]) expression[T] {
	return func(s engine.Scope) (T, *engine.Unknown, diag.List) {
		value, unknown, problems := evaluate(s)
		for _, r := range t.Refers(s.Item) {
			source := f.tasks[r.Path]
			if source != nil && f.isBlank(source, s) && (!printed(source) || problems.HasErrors() || needsTruth(t, s)) {
				f.mu.Lock()
				f.blank[t.Path], f.notes[fmt.Sprintf("task %s, which needs the result of %s", t.Name, source.Name)] = true, true
				f.mu.Unlock()
				return none, nil, nil
			}
		}
		return value, unknown, problems
	}
}

// needsTruth reports whether a task acts on its arguments as code, or cannot evaluate them.
func needsTruth(t *engine.Task, s engine.Scope) bool {
	if slices.Contains([]string{"assert", "command", "lua", "script", "wait_for"}, t.Module.Spec().Name) {
		return true
	}
	_, _, problems := t.Args(s)
	return problems.HasErrors()
}

func (f *follower) isBlank(t *engine.Task, s engine.Scope) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ran := s.Results[t.Name]; ran && printed(t) && !f.blank[t.Path] {
		untried := f.ask(lab.Request{Op: "not-tried", Since: f.mark}).NotTried
		f.blank[t.Path] = slices.ContainsFunc(untried, func(u lab.Untried) bool { return u.What == outputOf(t) })
	}
	return f.blank[t.Path]
}

// outputOf is how the lab lists an output that it cannot give; "" if no task uses that.
func outputOf(t *engine.Task) string {
	if !printed(t) {
		return ""
	}
	return "the output of task " + t.Name
}

func (f *follower) ask(r lab.Request) lab.Response {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	answer, _ := f.lab.Ask(ctx, r) // without an answer, the task fails at what the lab lacks
	return answer
}

// tell adds arguments that were unknown before the run to what the lab expects.
func (f *follower) tell(t *engine.Task, s engine.Scope, args any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	host, e := s.Host.Name, &f.expected
	host = cmp.Or(t.DelegateTo, t.Delegates[host], host)
	switch module := t.Module.Spec().Name; module {
	case "package", "kernel", "sysctl":
		var u usage
		w := e.Wanted[host]
		if !convert(args, &u) || u.State == "absent" || u.Ensure == "absent" {
			return
		}
		if u.addTo(&w, module); reflect.DeepEqual(w, e.Wanted[host]) {
			return
		}
		e.Wanted[host] = w
	case "command", "script":
		c := declared{module: module, output: outputOf(t)}.with(t.Module.Args().Encode(args))[0].command()
		if slices.ContainsFunc(e.Commands[host], func(o machine.Command) bool { return reflect.DeepEqual(o, c) }) {
			return
		}
		e.Commands[host] = append(e.Commands[host], c)
	default:
		return
	}
	f.ask(lab.Request{Op: "expect", Expected: *e})
}

// ownFiles moves the secret_file of a task into the folder of the lab. Its secret ends with that lab, and would be in
// the way of the next one and of the real cluster.
func (f *follower) ownFiles(args any) any {
	v := reflect.Indirect(reflect.ValueOf(args))
	if v.Kind() != reflect.Struct || !v.FieldByName("SecretFile").IsValid() {
		return args
	}
	moved := reflect.New(v.Type())
	moved.Elem().Set(v)
	file := moved.Elem().FieldByName("SecretFile")
	real, err := filepath.Abs(file.String())
	inLab := filepath.Join(filepath.Dir(f.IdentityFile), "files", f.ID(), real)
	if file.String() == "" || err != nil || os.MkdirAll(filepath.Dir(inLab), 0o700) != nil {
		return args
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.notes["the writing of "+file.String()] = true
	file.SetString(inLab)
	return moved.Interface()
}

// leftOut lists what the follower has kept from the run. It may be nil.
func (f *follower) leftOut() []string {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	notes := slices.Sorted(maps.Keys(f.notes))
	clear(f.notes)
	return notes
}
