package lua

import (
	"cmp"
	"strings"

	"github.com/yuin/gopher-lua/ast"
)

// This file scans the syntax tree of one top-level Lua statement (a section), for Script.Uses. It collects:
//
//   - uses: each global ("task"), field of a global ("http.get") and called method (":write");
//   - mentions: every bare name ("get"), from which the caller tells which library functions are reachable;
//   - definitions, spelled like uses. Types are unknown, so any function f also counts as defining the method ":f".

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
	for _, arg := range n.Args {
		use.Args = append(use.Args, literal(arg))
	}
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
