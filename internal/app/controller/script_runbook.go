package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/runbooks"
)

// runbook performs a runbook of the site, or a built-in one, as one task of the script. The files are read again, as if it was named on the
// command line with these arguments.
func (s *scriptRun) runbook(ctx context.Context, name string, args map[string]lua.Value) (map[string]lua.Value, error) {
	r := s.req
	r.Runbook, r.SecretsOf, r.Arguments, r.ArgumentsInFile = name, []string{name}, nil, true
	if s.book.Cluster != nil {
		r.Cluster = s.book.Cluster.Name
	}
	for argument, v := range args {
		text, err := argumentText(v)
		if err != nil {
			return nil, fmt.Errorf("%s: %s: %w", name, argument, err)
		}
		r.Arguments = append(r.Arguments, argument+"="+text)
	}
	slices.Sort(r.Arguments)
	doc, problems, err := s.c.Read(ctx, r, true)
	if err != nil {
		return nil, err
	}
	if !problems.HasErrors() {
		if err := requireSingleCluster(doc, name, r.Cluster); err != nil {
			return nil, err
		}
		book, more := doc.Runbook(name)
		if problems = more; !problems.HasErrors() {
			if script := doc.ScriptOf(name); script != nil {
				return s.callScript(ctx, name, script)
			}
			book.LimitBuiltIns(s.current.Limit)
			for _, hosts := range s.callerHosts {
				book.LimitBuiltIns(hosts)
			}
			rename(book.Steps, name+"/", s.runbookPath(ctx, name, book)+"/")
			if err := s.bindBlocks(ctx, engine.RollingBlocks(book.Steps)); err != nil {
				return nil, err
			}
			result, err := s.runSteps(ctx, name, book.Steps)
			return map[string]lua.Value{"changed": result.Changed, "results": map[string]lua.Value{}}, err
		}
	}
	return nil, fmt.Errorf("%s: %w", name, detailsOf(problems))
}

// callScript runs a runbook that is a script too, as a part of this one.
func (s *scriptRun) callScript(ctx context.Context, name string, script *runbooks.Script) (map[string]lua.Value, error) {
	if name == s.book.Name || slices.Contains(s.callers, name) {
		return nil, fmt.Errorf("the runbook %q would contain itself", name)
	}
	inner := *s
	inner.current = script
	inner.callerHosts = append(slices.Clone(s.callerHosts), s.current.Limit)
	inner.callers = append(slices.Clone(s.callers), name)
	inner.prefix = strings.TrimPrefix(s.path(ctx, name), s.book.Name+"/") + "/"
	if step := lua.StepOf(ctx); step != "" {
		inner.calledIn = append(slices.Clone(s.calledIn), s.prefix+step)
	}
	if call := replay.CallOf(ctx); call != nil {
		scope := call.Inner(strings.TrimSuffix(inner.prefix, "/"))
		defer scope.Leave()
		ctx = scope.In(ctx)
	}
	before := s.changed.Load()
	err := inner.interpret(ctx)
	return map[string]lua.Value{"changed": s.changed.Load() > before, "results": map[string]lua.Value{}}, err
}

// detailsOf makes an error for a script of problems in the files.
func detailsOf(problems diag.List) error {
	var wrong []error
	for _, p := range problems {
		if p.Severity == hcl.DiagError && p.Detail != "" {
			wrong = append(wrong, errors.New(p.Detail))
		}
	}
	return errors.Join(wrong...)
}

// bindBlocks gives rolling blocks names that no other runbook of the script has, and binds them to what is owed.
func (s *scriptRun) bindBlocks(ctx context.Context, blocks []*engine.Rolling) error {
	if s.previews || len(blocks) == 0 {
		return nil
	}
	s.binding.Lock()
	defer s.binding.Unlock()
	for _, b := range blocks {
		if origin, taken := s.run.Meta().Blocks[b.Name]; taken && origin != b.Origin {
			b.Name = b.Origin
		}
	}
	if _, err := s.inheritObligations(ctx, blocks); err != nil {
		return err
	}
	return s.recordBlockOrigins(blocks)
}

// argumentText writes a value as it is written behind --arg NAME=. A host stands for its name.
func argumentText(v lua.Value) (string, error) {
	if text, ok := v.(string); ok {
		return text, nil
	}
	plain, err := plainValue(v)
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(plain)
	return string(text), err
}

func plainValue(v lua.Value) (lua.Value, error) {
	if host, ok := lua.HostOf(v); ok {
		return host.Name(), nil
	}
	switch v := v.(type) {
	case secret.String, *lua.Function, lua.Object:
		return nil, errors.New("expected a string, a number, a boolean, a host or a table of such values")
	case []lua.Value:
		list := make([]lua.Value, len(v))
		for i, item := range v {
			plain, err := plainValue(item)
			if err != nil {
				return nil, err
			}
			list[i] = plain
		}
		return list, nil
	case map[string]lua.Value:
		named := make(map[string]lua.Value, len(v))
		for name, item := range v {
			plain, err := plainValue(item)
			if err != nil {
				return nil, err
			}
			named[name] = plain
		}
		return named, nil
	}
	return v, nil
}

// rename gives tasks another beginning of their paths.
func rename(steps []engine.Step, from, to string) {
	renamed := func(path string) string { return to + strings.TrimPrefix(path, from) }
	for _, step := range steps {
		switch step := step.(type) {
		case *engine.Task:
			step.Path = renamed(step.Path)
			step.Follows = lists.Map(step.Follows, renamed)
			step.Handles = lists.Map(step.Handles, renamed)
			renameReferences(step, from, to)
		case *engine.Parallel:
			rename(step.Steps, from, to)
		case *engine.Rolling:
			rename(step.Steps, from, to)
			rename(step.Between, from, to)
		}
	}
}

// renameReferences covers the references through local values, which have kept the paths from before rename.
func renameReferences(t *engine.Task, from, to string) {
	refers := t.Refers
	if refers == nil {
		return
	}
	t.Refers = func(item *engine.Item) []engine.Ref {
		return lists.Map(refers(item), func(ref engine.Ref) engine.Ref {
			if !strings.HasPrefix(ref.Path, to) {
				ref.Path = to + strings.TrimPrefix(ref.Path, from)
			}
			return ref
		})
	}
}
