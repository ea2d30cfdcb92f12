package lua

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// This file lists the API functions that a script mentions, so that callers can inspect a script without running it:
//
//  1. Each top-level statement of the script and of its required files is scanned as a section.
//  2. A section that defines a function in a required file is dropped, unless reachable code mentions that function.
//  3. Names that the files define themselves are dropped.
//
// The scan of a section collects:
//
//   - uses: each global ("task"), field of a global ("http.get") and called method (":write");
//   - mentions: every bare name ("get"), from which the caller tells which library functions are reachable;
//   - definitions, spelled like uses. Types are unknown, so any function f also counts as defining the method ":f".

// Use is a place in a script's text that names something which the script does not define.
type Use struct {
	// Name is a global, "task", a field of one, "http.get", or a method, ":write".
	Name string
	At   diag.Range
	// Called is false where it is only read, or handed to a function such as pcall.
	Called bool
	// Args are those of a call, as far as they are written out: strings, booleans, lists, and tables by their named
	// fields. Any other value is nil.
	Args []Value
	// Missing says that it requires a file which cannot be read or compiled.
	Missing bool
}

// Uses lists the external names that the script uses, including those in the reachable parts of the files that it
// requires. Nothing is executed.
func (s *Script) Uses() []Use {
	files, _ := s.withRequired()
	defined := map[string]bool{}
	var waiting []*section
	for _, f := range files {
		for _, name := range f.globals.defined {
			defined[name] = true
		}
		for _, statement := range f.statements() {
			part := &section{file: f}
			if isRequiredFile := f != s; isRequiredFile {
				part.defines = definedFunction(statement)
			}
			part.scan(statement, defined)
			waiting = append(waiting, part)
		}
	}
	uses := slices.DeleteFunc(reachableUses(waiting), func(u Use) bool {
		root, _, _ := strings.Cut(u.Name, ".")
		return defined[root] || defined[u.Name]
	})
	slices.SortFunc(uses, func(a, b Use) int {
		return cmp.Or(cmp.Compare(a.At.Filename, b.At.Filename), a.At.Start.Byte-b.At.Start.Byte)
	})
	return uses
}

func (s *Script) statements() []ast.Stmt {
	chunk, _ := parse.Parse(bytes.NewReader(parserInput(s.text)), s.Name) // it has been compiled
	return chunk
}

// section is a top-level statement of a file.
type section struct {
	file *Script
	// defines names the function that the statement defines in a required file. It is "" for code that is always reachable.
	defines  string
	mentions []string // all identifiers, field names and method names in the statement
	uses     []Use    // only its globals, their fields, and its method calls
}

// reachableUses collects the uses of the sections. It skips the functions that no reachable section mentions.
func reachableUses(waiting []*section) (uses []Use) {
	mentioned := map[string]bool{}
	// A reached section can make others reachable, so repeat until a pass reaches none.
	for {
		var unreached []*section
		for _, part := range waiting {
			if isLibraryFunction := part.defines != ""; isLibraryFunction && !mentioned[part.defines] {
				unreached = append(unreached, part)
				continue
			}
			for _, name := range part.mentions {
				mentioned[name] = true
			}
			uses = append(uses, part.uses...)
		}
		if len(unreached) == len(waiting) {
			return uses
		}
		waiting = unreached
	}
}

// scan finds the uses and the mentions of a statement, and adds the fields and methods that it defines to defined.
func (part *section) scan(statement ast.Stmt, defined map[string]bool) {
	isCallee := map[ast.Expr]bool{} // walk visits a call before its function, which must not count a second time
	walk([]ast.Stmt{statement}, func(node any) {
		switch n := node.(type) {
		case *ast.FuncDefStmt: // function M.f() end
			defined[":"+definedFunction(n)] = true
			defined[part.globalName(n.Name.Func)] = true
		case *ast.AssignStmt: // M.f = value
			defined[":"+definedFunction(n)] = true
			for _, target := range n.Lhs {
				defined[part.globalName(target)] = true
			}
		case *ast.Field: // {f = function() end}
			name, _ := literal(n.Key).(string)
			if _, isFunction := n.Value.(*ast.FunctionExpr); isFunction {
				defined[":"+name] = true
			}
		case *ast.FuncCallExpr: // f(x) or object:f(x)
			isCallee[n.Func] = true
			part.addCall(n)
		case *ast.IdentExpr, *ast.AttrGetExpr: // name or object.name
			expr := n.(ast.Expr)
			part.mentions = append(part.mentions, lastName(expr))
			if name := part.globalName(expr); name != "" && !isCallee[expr] {
				part.uses = append(part.uses, Use{Name: name, At: part.file.wordAt(expr.Line(), name)})
			}
		}
	})
}

func (part *section) addCall(n *ast.FuncCallExpr) {
	name := part.globalName(n.Func)
	if n.Method != "" {
		name = ":" + n.Method
		part.mentions = append(part.mentions, n.Method)
	}
	if name == "" {
		return
	}
	use := Use{Name: name, At: part.file.wordAt(n.Line(), name), Called: true}
	use.Args = lists.Map(n.Args, literal)
	if name == "require" && len(use.Args) > 0 {
		module, written := use.Args[0].(string)
		use.Missing = written && part.file.runtime.required(strings.ReplaceAll(module, "/", ".")) == nil
	}
	part.uses = append(part.uses, use)
}

// globalName is the name of a global or of one of its fields; "" for any other expression.
func (part *section) globalName(expr ast.Expr) string {
	suffix := ""
	if field, ok := expr.(*ast.AttrGetExpr); ok && lastName(field) != "" {
		expr, suffix = field.Object, "."+lastName(field)
	}
	ident, ok := expr.(*ast.IdentExpr)
	if !ok || !part.file.globals.reads[globalAtLine{ident.Value, ident.Line()}] {
		return ""
	}
	return ident.Value + suffix
}

// definedFunction returns "f" for a statement such as `function M.f() end` or `local f = function() end`, or else "".
func definedFunction(statement ast.Stmt) string {
	isFunction := func(values []ast.Expr) bool { return len(values) == 1 && is[*ast.FunctionExpr](values[0]) }
	switch s := statement.(type) {
	case *ast.FuncDefStmt:
		return cmp.Or(s.Name.Method, lastName(s.Name.Func))
	case *ast.LocalAssignStmt:
		if isFunction(s.Exprs) {
			return s.Names[0]
		}
	case *ast.AssignStmt:
		if isFunction(s.Rhs) {
			return lastName(s.Lhs[0])
		}
	}
	return ""
}

// lastName returns "c" for the expression a.b.c.
func lastName(expr ast.Expr) string {
	switch e := expr.(type) {
	case *ast.IdentExpr:
		return e.Value
	case *ast.AttrGetExpr:
		name, _ := literal(e.Key).(string)
		return name
	}
	return ""
}

// literal returns the value of a string, a boolean or a table that is written out, and nil for any other expression.
func literal(expr ast.Expr) Value {
	switch e := expr.(type) {
	case *ast.StringExpr:
		return e.Value
	case *ast.TrueExpr:
		return true
	case *ast.FalseExpr:
		return false
	case *ast.TableExpr:
		fields := map[string]Value{}
		var list []Value
		for _, f := range e.Fields {
			switch key := f.Key.(type) {
			case *ast.StringExpr:
				fields[key.Value] = literal(f.Value)
			case nil:
				list = append(list, literal(f.Value))
			default: // it may be any field
				return nil
			}
		}
		if len(fields) == 0 && list != nil {
			return list
		}
		return fields
	}
	return nil
}
