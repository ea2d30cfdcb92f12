package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/schema"
)

// ModuleDecl is a module that the files declare, written in Lua.
type ModuleDecl struct {
	Name   string
	Source string // path of the Lua file
	Range  diag.Range
}

var moduleSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "source"}}}

// declareModules adds the modules of the files to those that tasks can be, and leaves out the built-in ones whose names
// the files have taken.
func (l *loader) declareModules() {
	l.tasks = module.NewRegistry(slices.DeleteFunc(l.opts.Modules.All(), func(m module.Module) bool {
		return l.shadows(m.Spec().Name)
	})...)
	for _, name := range l.decls.modules.order {
		b := l.decls.modules.byName[name]
		content, diags := contentOf(b, moduleSchema)
		l.report(diags)
		if taken := l.taken(name); taken != "" {
			l.report(diag.Error("Duplicate module", fmt.Sprintf("%q is already the name of a %s.", name, taken), b.LabelRanges[0]))
			continue
		}
		source, at := "modules/"+withoutLibrary(name)+".lua", b.LabelRanges[0]
		if attr, given := content.Attributes["source"]; given {
			at = attr.Expr.Range()
			if _, ok := l.attributes(content, scope{constant: true}).text("source", &source); !ok {
				continue
			}
		}
		if m := l.scripted(name, source, b, at); m != nil {
			l.tasks = l.tasks.With(m)
		}
	}
}

// shadows reports whether a runbook or module of the files hides anything built in of that name.
func (l *loader) shadows(name string) bool {
	_, isRunbook := l.decls.runbooks.get(name)
	_, isModule := l.decls.modules.get(name)
	return (isRunbook || isModule) && !isReserved(name)
}

// resolve finds the module, or else the runbook, that a task's first label names; neither if there is none.
func (bu *builder) resolve(task *hcl.Block) (module.Module, *hcl.Block) {
	l, name := bu.l, task.Labels[0]
	if l.refersOutsideLibrary(task) {
		return l.resolveBuiltIn(name)
	}
	builtIn, isBuiltIn := l.opts.Modules.Get(name)
	if l.shadows(name) && l.isBuiltIn(task.DefRange.Filename) {
		if isBuiltIn {
			return builtIn, nil
		}
		if b, ok := l.stockRunbook(name); ok {
			return nil, b
		}
	}
	if m, ok := l.tasks.Get(name); ok {
		return m, nil
	}
	if isBuiltIn && name == bu.hooksOf { // a runbook cannot mean itself
		return builtIn, nil
	}
	b, _ := l.callable(name)
	return nil, b
}

// taken says what has a name that no module of the files can have; "" if nothing does. A runbook of the files may have
// the name of such a module, which tasks then mean.
func (l *loader) taken(name string) string {
	if !isReserved(name) {
		return ""
	}
	if _, is := l.opts.Modules.Get(name); is {
		return "built-in module"
	}
	if slices.Contains(stockNames(), name) {
		return "built-in runbook"
	}
	return ""
}

// scripted reads the file of a module; nil if something is wrong with it. That is told in the file, or at the block if it has no place there.
func (l *loader) scripted(name, source string, b *hcl.Block, at hcl.Range) module.Module {
	files := l.readerFor(b.DefRange.Filename)
	path := files.locate(source)
	l.modules = append(l.modules, ModuleDecl{Name: name, Source: path, Range: b.DefRange})
	text, err := files.read(source, input.Foreign)
	if err != nil {
		l.report(diag.Error("No such module", fmt.Sprintf("The module %q cannot be read: %v.", name, err), at))
		return nil
	}
	if l.opts.Scripted == nil {
		l.report(diag.Error("Lua not available", fmt.Sprintf("The module %q is written in Lua, which is not available here.", name), at))
		return nil
	}
	m, wrong := l.optionsFor(path).Scripted(l.ctx, module.Script{Module: name, Path: path, Text: Normalize([]byte(text)), Uses: l.around.seen.add})
	for _, d := range wrong {
		if d.Subject == nil {
			d.Subject = &at
		}
	}
	l.report(wrong)
	if wrong.HasErrors() {
		return nil
	}
	for _, f := range m.Args().Fields() {
		if ofEveryTask(f) {
			l.report(diag.Error("Invalid module", fmt.Sprintf("The module %q declares the argument %q, which is reserved for all tasks. Rename the argument.", name, f.Name), at))
		}
	}
	return m
}

func ofEveryTask(f *schema.Field) bool {
	return slices.Contains(commonAttributes, f.Name) || slices.ContainsFunc(commonBlocks, func(b hcl.BlockHeaderSchema) bool { return b.Type == f.Name })
}
