package scripts

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/lua"
	"github.com/zclconf/go-cty/cty"
)

// declaration is the table that the file of a module returns. Its tags are its documentation, too: docs/guides/lua-runbooks.md#write-a-module.
type declaration struct {
	Summary string              `hcl:"summary" doc:"What the module does, in one sentence."`
	Args    map[string]argument `hcl:"args,optional" doc:"The module's arguments, by name."`
	Plan    function            `hcl:"plan" doc:"Reads the current state and returns the changes to make."`
	Apply   function            `hcl:"apply" doc:"Applies one planned change."`
	Verify  *function           `hcl:"verify,optional" doc:"Runs after each change, and checks that the change took effect."`
	Scope   string              `hcl:"scope,optional" default:"host" oneof:"host cluster" doc:"Whether the module runs on each host of the task, or once for all hosts."`
	Risk    string              `hcl:"risk,optional" oneof:"disruptive destructive" doc:"The default risk of the module's changes. A \"disruptive\" change interrupts a service. A \"destructive\" change deletes data permanently."`
	Outputs map[string]output   `hcl:"outputs,optional" doc:"The module's outputs, keyed by name. Later tasks can read each output as task.NAME.OUTPUT."`
	Read    *function           `hcl:"read,optional" doc:"Returns the outputs in a table."`
	Limit   time.Duration       `hcl:"limit,optional" default:"5m" min:"1s" doc:"How long one call of a function may take."`
	HTTP    bool                `hcl:"http,optional" default:"false" doc:"Allow HTTP requests from the machine that runs pxrun."`
	Doc     string              `hcl:"doc,optional" doc:"A longer description of the module. The command \"pxrun modules show\" prints it."`
	Name    string              `hcl:"name,optional" doc:"The module's name; if set, it must match the module block."`
}

// output declares an output, and what an argument has in common with it.
type output struct {
	Type string `hcl:"type,optional" default:"string" oneof:"string number integer boolean duration path secret list map" doc:"The type of the value."`
	Of   string `hcl:"of,optional" doc:"The element type of a list or map; default: string."`
	Doc  string `hcl:"doc" doc:"A description of the value, in one sentence."`
}

// argument declares an argument.
type argument struct {
	output
	Default  cty.Value `hcl:"default,optional" doc:"The value to use if a task omits the argument."`
	Optional bool      `hcl:"optional,optional" default:"false" doc:"Whether an argument without a default may be omitted. An omitted argument is nil."`
	OneOf    words     `hcl:"oneof,optional" doc:"The allowed values."`
	Min      bound     `hcl:"min,optional" doc:"The minimum number or duration, or the minimum length of a string, list or map."`
	Max      bound     `hcl:"max,optional" doc:"The maximum value or length."`
	Example  string    `hcl:"example,optional" doc:"An example for the documentation."`
}

var declarations = schema.For[declaration]()

// DeclarationMarkdown documents what the file of a module can say.
func DeclarationMarkdown() string { return declarations.Markdown() }

// function is a field that holds a function. The interpreter in which it was declared is gone: it is called by its name.
type function struct{}

// FromCty refuses everything else.
func (*function) FromCty(v cty.Value) error {
	if !v.Type().Equals(functionType) {
		return errors.New("this must be a function")
	}
	return nil
}

// CtyTypeName names the type in the documentation.
func (function) CtyTypeName() string { return "function" }

// words are a list of strings, as Lua writes them.
type words []string

// FromCty reads them.
func (w *words) FromCty(v cty.Value) error {
	wrong := errors.New(`write a list of strings, such as { "a", "b" }`)
	if !v.Type().IsTupleType() {
		return wrong
	}
	for _, item := range v.Elements() {
		if item.Type() != cty.String {
			return wrong
		}
		*w = append(*w, item.AsString())
	}
	return nil
}

// CtyTypeName names the type in the documentation.
func (words) CtyTypeName() string { return "list of string" }

// bound is a number, or a duration in quotes.
type bound string

// FromCty reads it.
func (b *bound) FromCty(v cty.Value) error {
	switch v.Type() {
	case cty.Number:
		*b = bound(v.AsBigFloat().Text('f', -1))
	case cty.String:
		*b = bound(v.AsString())
	default:
		return errors.New(`write a number, or a duration such as "90s"`)
	}
	return nil
}

// CtyTypeName names the type in the documentation.
func (bound) CtyTypeName() string { return "number or duration" }

// reader turns the table of a file into a module, and collects what is wrong with it.
type reader struct {
	file   module.Script
	lineOf func(names ...string) int
	wrong  diag.List
	values map[string]lua.Value
}

func (r *reader) report(message string, path ...string) {
	r.failed(&lua.Error{File: r.file.Path, Line: r.lineOf(path...), Message: message})
}

// failed reports an error of the script. One without a line, or in another file, has no place in this one.
func (r *reader) failed(err error) {
	at, text := diag.Range{}, err.Error()
	if e, ok := errors.AsType[*lua.Error](err); ok && e.File == r.file.Path && e.Line > 0 {
		at, text = diag.Line(e.File, r.file.Text, e.Line), e.Message
	}
	r.wrong = append(r.wrong, diag.Error("Invalid module", text, at)...)
}

func (r *reader) reportAll(problems []*schema.Error, under ...string) {
	for _, p := range problems {
		r.report(p.Detail, append(slices.Clone(under), names(p.Path)...)...)
	}
}

// names are the names of a path, as far as there are only names.
func names(path cty.Path) []string {
	var all []string
	for _, step := range path {
		switch s := step.(type) {
		case cty.GetAttrStep:
			all = append(all, s.Name)
		case cty.IndexStep:
			if s.Key.Type() != cty.String {
				return all
			}
			all = append(all, s.Key.AsString())
		}
	}
	return all
}

// declaration reads the table.
func (r *reader) declaration() declaration {
	var d declaration
	r.reportAll(declarations.DecodeStrictly("", expression(r.values), &d))
	if len(r.wrong) > 0 {
		return d
	}
	if d.Name != "" && d.Name != r.file.Module {
		r.report(fmt.Sprintf("the module's name is %q here, but %q in its module block", d.Name, r.file.Module), "name")
	}
	if strings.ContainsAny(d.Summary, "\r\n") || d.Summary == "" {
		r.report("the summary must be one line", "summary")
	}
	if len(d.Outputs) > 0 && d.Read == nil {
		r.report("the module declares outputs, so it needs a \"read\" function that returns them", "outputs")
	}
	return d
}

// outputs makes the schema of the outputs. Each can be missing.
func (r *reader) outputs(declared map[string]output) *schema.Body {
	all := map[string]argument{}
	for name, o := range declared {
		all[name] = argument{output: o, Optional: true}
	}
	return r.body(all, "outputs")
}

// body makes the schema of arguments or outputs, in the order in which the file has them.
func (r *reader) body(declared map[string]argument, under string) *schema.Body {
	lines := map[string]int{}
	for name := range declared {
		lines[name] = r.lineOf(under, name)
	}
	var attributes []schema.Attribute
	for _, name := range slices.SortedFunc(maps.Keys(declared), func(a, b string) int {
		return cmp.Or(cmp.Compare(lines[a], lines[b]), strings.Compare(a, b))
	}) {
		a := declared[name]
		if a.Type == "list" && a.Default != cty.NilVal && a.Default.RawEquals(cty.EmptyObjectVal) {
			a.Default = cty.EmptyTupleVal // Lua writes both as {}
		}
		attributes = append(attributes, schema.Attribute{
			Name: name, Doc: a.Doc, Type: a.Type, Of: a.Of, Optional: a.Optional, Default: a.Default,
			OneOf: a.OneOf, Min: string(a.Min), Max: string(a.Max), Example: a.Example,
		})
	}
	b, wrong := schema.Declared(attributes)
	r.reportAll(wrong, under)
	return b
}
