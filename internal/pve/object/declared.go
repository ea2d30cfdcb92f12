package object

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
)

// Source is a module that can list what a cluster has of its kind, for import and drift. A PerHost module is asked on
// each node, any other on one.
type Source interface {
	Existing(ctx context.Context, node string, conn transport.Conn) ([]Declared, error)
}

// Lister is a module that can name its objects for drift, but does not write their tasks.
type Lister interface {
	List(ctx context.Context, node string, conn transport.Conn) (Declared, error)
}

// Declared is the task that declares existing objects as they are.
type Declared struct {
	// Name suggests the task's name. It may be taken, or be no valid name.
	Name string
	// IDs are those of its objects, as in their changes: "user/ann@pve".
	IDs []string
	// Stock are those of the IDs that every installation has. Abouts describes objects, by their IDs.
	Stock  []string
	Abouts map[string]string
	// Args is nil if no task can be written.
	Args []Arg
	// Notes say what is left out.
	Notes []string
}

// Add lists an object, and says what it is.
func (d *Declared) Add(id, about string) {
	if d.Abouts == nil {
		d.Abouts = map[string]string{}
	}
	d.IDs, d.Abouts[id] = append(d.IDs, id), about
}

// About says in one line what an object of the task is.
func (d Declared) About(id string) string {
	if len(d.IDs) > 1 || d.Abouts != nil {
		return d.Abouts[id]
	}
	return Describe(d.Args)
}

// Describe has the short arguments of a task in one line. It leaves out what may hold a secret.
func Describe(args []Arg) string {
	const longest = 60
	var parts []string
	for _, arg := range args {
		if arg.Block != nil {
			parts = lists.AppendNew(parts, strings.Join(append([]string{arg.Name}, arg.Block.Labels...), " "))
			continue
		}
		text := strings.NewReplacer(`"`, "", "[", "", "]", "", ", ", " ").Replace(string(hclwrite.TokensForValue(arg.Value).Bytes()))
		short := text != "" && len(text) <= longest && !strings.Contains(text, "\n")
		if short && !strings.Contains(text, "://") && arg.Name != "id" {
			parts = append(parts, arg.Name+" "+text)
		}
	}
	return strings.Join(parts, ", ")
}

// Texts is the value of a list of strings.
func Texts(words []string) cty.Value {
	return cty.TupleVal(lists.Map(words, cty.StringVal))
}

// Arg is an argument of a task, or a nested block.
type Arg struct {
	Name  string
	Value cty.Value
	// Block is set instead of Value.
	Block *Block
}

// Block is the labels and the body of a nested block.
type Block struct {
	Labels []string
	Args   []Arg
}

// Write appends arguments to the body of a task.
func Write(body *hclwrite.Body, args []Arg) {
	for _, arg := range args {
		if arg.Block != nil {
			Write(body.AppendNewBlock(arg.Name, arg.Block.Labels).Body(), arg.Block.Args)
			continue
		}
		tokens := hclwrite.TokensForValue(arg.Value)
		for _, t := range tokens {
			if t.Type == hclsyntax.TokenIdent && string(t.Bytes) == "for" { // as a key, it would start an expression
				t.Bytes = []byte(`"for"`)
			}
		}
		body.SetAttributeRaw(arg.Name, tokens)
	}
}

// Declare writes an object's values as arguments. It leaves out secrets, and what is as if it were not set.
func (fs Fields) Declare(key string, have Values) (args []Arg, secrets []string) {
	options := map[string]cty.Value{}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		switch f := fs.Named(name); {
		case f.Secret || f.Arg == "" && secret.ByName(name, have[name]):
			secrets = append(secrets, name)
		case f.Arg == "" && !f.Same(have[name], ""):
			options[name] = cty.StringVal(have[name])
		}
	}
	for _, f := range fs {
		switch {
		case f.Key:
			args = append(args, Arg{Name: f.Arg, Value: cty.StringVal(key)})
		case f.Arg != "" && !f.Secret && !f.Same(have[f.Name], ""):
			args = append(args, Arg{Name: f.Arg, Value: f.value(f.typ, have[f.Name])})
		}
	}
	if len(options) > 0 {
		args = append(args, Arg{Name: "options", Value: cty.ObjectVal(options)})
	}
	return args, secrets
}

// value is the inverse of text.
func (f Field) value(t reflect.Type, text string) cty.Value {
	switch t.Kind() {
	case reflect.Bool:
		return cty.BoolVal(config.Bool(text))
	case reflect.Int:
		if n, err := cty.ParseNumberVal(text); err == nil {
			return n
		}
	case reflect.Slice:
		elements := f.Elements(text)
		if f.Set {
			elements = f.sorted(text) // Proxmox VE lists some in the order of a Perl hash
		}
		return cty.TupleVal(lists.Map(elements, func(element string) cty.Value { return f.value(t.Elem(), element) }))
	case reflect.Map:
		values := map[string]cty.Value{}
		for key, value := range config.ParseProperties(text, f.Bare) {
			values[key] = f.value(t.Elem(), value)
		}
		return cty.ObjectVal(values)
	case reflect.String:
	default:
		panic(fmt.Sprintf("object: field %s has the unsupported type %s", f.Name, t))
	}
	return cty.StringVal(text)
}
