package lua

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// Prompt is a session that goes on: it takes one piece of Lua after the other, and they share their variables. It is for one
// goroutine at a time.
type Prompt struct {
	s    *session
	call Call
}

// promptName is the file that errors name.
const promptName = "input"

// ErrIncomplete is a text that ends in the middle of something: there is more to come.
var ErrIncomplete = errors.New("incomplete input")

// Prompt begins a session. The limits are for each piece by itself.
func (r *Runtime) Prompt(call Call) (*Prompt, error) {
	call.Limits = call.Limits.withDefaults()
	p := &Prompt{s: newSession(context.Background(), &Script{Name: promptName, runtime: r}, call), call: call}
	p.s.undos.fromPrompt = true
	return p, p.s.setGlobals()
}

// Run runs an expression, whose value it returns, or statements. What is local to them stays, as if it were not.
func (p *Prompt) Run(ctx context.Context, text string) (Result, error) {
	proto, err := compile(promptName, []byte("return "+text), nil)
	if err != nil {
		proto, err = compile(promptName, []byte(text), globalise)
	}
	if e, ok := errors.AsType[*parse.Error](err); ok && e.Pos.Line == parse.EOF {
		return Result{}, ErrIncomplete
	}
	if err != nil {
		return Result{}, errors.New(problemText(compileProblem(promptName, []byte(text), err)))
	}
	s := p.s
	ctx, cancel := context.WithTimeoutCause(ctx, p.call.Limits.Time, p.call.Limits.timeError())
	defer cancel()
	s.meter, s.cause, s.wide = newMeter(ctx, p.call.Limits), nil, false
	defer s.meter.cancel(context.Canceled)
	s.state.SetContext(s.meter)
	s.turn.Lock()
	defer s.turn.Unlock()
	defer s.state.SetTop(0)
	return s.execute(&Script{Name: promptName, runtime: s.script.runtime, proto: proto, uses: nameUses([]byte(text))}, nil)
}

// globalise makes the outermost local variables global ones: others would be gone with the line.
func globalise(chunk []ast.Stmt) {
	for i, statement := range chunk {
		local, ok := statement.(*ast.LocalAssignStmt)
		if !ok {
			continue
		}
		assign := at(&ast.AssignStmt{Rhs: local.Exprs}, local)
		for _, name := range local.Names {
			assign.Lhs = append(assign.Lhs, at(&ast.IdentExpr{Value: name}, local))
		}
		if len(assign.Rhs) == 0 {
			assign.Rhs = []ast.Expr{at(&ast.NilExpr{}, local)}
		}
		chunk[i] = assign
	}
}

var (
	unfinished = lazy.Compile(`([A-Za-z_]\w*[.:])*([A-Za-z_]\w*)?$`)
	keywords   = strings.Fields("and break do else elseif end false for function if in local nil not or repeat return then true until while")
)

// Complete gives what the last word of a text can become, in order, and where that word begins.
func (p *Prompt) Complete(text string) (from int, words []string) {
	chain := unfinished.FindString(text)
	last := strings.LastIndexAny(chain, ".:") + 1
	begun := chain[last:]
	from = len(text) - len(begun)
	var all []string
	before := strings.TrimSuffix(text, chain)
	switch {
	case last > 0:
		all = p.members(strings.FieldsFunc(chain[:last], func(r rune) bool { return r == '.' || r == ':' }), chain[last-1])
	case strings.HasSuffix(before, ":") || strings.HasSuffix(before, ")."), strings.HasSuffix(before, "]."):
		all = p.anyMember(before[len(before)-1]) // of something that would have to be called to be known
	default:
		all = slices.Concat(keywords, names(p.s.state.G.Global))
	}
	for _, word := range all {
		if strings.HasPrefix(word, begun) {
			words = append(words, word)
		}
	}
	slices.Sort(words)
	return from, slices.Compact(words)
}

// names are the keys of a table that can be written as names.
func names(t *lua.LTable) []string {
	var all []string
	t.ForEach(func(k, _ lua.LValue) {
		if name, ok := k.(lua.LString); ok && identifier.MatchString(string(name)) {
			all = append(all, string(name))
		}
	})
	return all
}

var identifier = lazy.Compile(`^[A-Za-z_]\w*$`)

// members are those of what a path of names leads to. It calls nothing of the script's.
func (p *Prompt) members(path []string, separator byte) []string {
	var v lua.LValue = p.s.state.G.Global
	for _, name := range path {
		holder, ok := v.(*lua.LTable)
		if !ok {
			return nil
		}
		v = holder.RawGetString(name)
	}
	switch v := v.(type) {
	case *lua.LTable:
		if _, ok := p.s.guests[v]; ok {
			return p.of(separator, func(c *Class) bool { return c.Name == typeGuest })
		}
		return names(v)
	case lua.LString:
		if library, ok := p.s.state.G.Global.RawGetString("string").(*lua.LTable); ok && separator == ':' {
			return names(library)
		}
	case *lua.LUserData:
		if o, ok := v.Value.(Object); ok {
			return p.of(separator, func(c *Class) bool { return c.Name == o.Class() })
		}
	}
	return nil
}

func (p *Prompt) anyMember(separator byte) []string {
	return p.of(separator, func(*Class) bool { return true })
}

// of are the methods of classes, or their fields.
func (p *Prompt) of(separator byte, wanted func(*Class) bool) []string {
	var all []string
	if p.call.API == nil {
		return nil
	}
	for i := range p.call.API.Classes {
		c := &p.call.API.Classes[i]
		if !wanted(c) {
			continue
		}
		if separator == ':' {
			for _, m := range c.Methods {
				all = append(all, m.Name)
			}
			continue
		}
		for _, f := range c.Fields {
			all = append(all, f.Name)
		}
	}
	return all
}

// Help is what the reference says of a function, by the name that it is called by: "hosts", "json.decode", "host:run"; "" of any other.
func (a *API) Help(name string) string {
	help := func(f *Func, name string) string {
		var b strings.Builder
		b.WriteString(f.signature(name) + "\n" + f.Doc + "\n")
		for _, p := range f.Params {
			p.explain(&b, "  ")
		}
		return b.String()
	}
	for i := range a.Funcs {
		if f := &a.Funcs[i]; f.Name == name {
			return help(f, name)
		}
	}
	class, method, _ := strings.Cut(name, ":")
	for i := range a.Classes {
		for j := range a.Classes[i].Methods {
			if f := &a.Classes[i].Methods[j]; a.Classes[i].Name == class && f.Name == method {
				return help(f, name)
			}
		}
	}
	return ""
}

func (p Param) explain(b *strings.Builder, indent string) {
	b.WriteString(indent + p.Name + "  " + p.Doc)
	if text := shownDefault(p.Default); p.Default != nil && text != "" {
		b.WriteString("; otherwise " + text)
	}
	b.WriteByte('\n')
	for _, f := range p.Fields {
		f.explain(b, indent+"  ")
	}
}
