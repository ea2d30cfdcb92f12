package lua

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// Declared runs a script that declares something: the table that it returns, with its functions as *Function.
func (s *Script) Declared(ctx context.Context, call Call) (map[string]Value, error) {
	result, err := s.Run(ctx, call)
	if err != nil {
		return nil, err
	}
	if len(result.Values) == 1 {
		if table, ok := result.Values[0].(map[string]Value); ok {
			return table, nil
		}
	}
	return nil, &Error{File: s.Name, Message: "the file must end with return { … }, a table with the file's declarations"}
}

// Invoke runs a script that declares something, and then a function of the table that it returns. Both have one
// interpreter and one set of limits. Only the function can ask hosts, so that the file declares the same each time.
func (s *Script) Invoke(ctx context.Context, call Call, name string, args ...Value) (Result, error) {
	return s.perform(ctx, call, func(run *session) error { return run.enter(name, args) })
}

// enter calls a function of the table that the script returned. Its results take the place of that table.
func (s *session) enter(name string, args []Value) error {
	l := s.state
	table, ok := l.Get(1).(*lua.LTable)
	if !ok {
		return fmt.Errorf("the file returned no table")
	}
	f, ok := table.RawGetString(name).(*lua.LFunction)
	if !ok {
		return fmt.Errorf("the file declares no function %s", name)
	}
	l.SetTop(0)
	l.Push(f)
	for _, arg := range args {
		value, err := s.lua(l, arg)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		l.Push(value)
	}
	return l.PCall(len(args), lua.MultRet, nil)
}

// LinesOf reads a text and finds lines in it: of a field in the table that the script returns, by the names that lead to it. It goes as
// far as the table is written out, in the return or in the variable that is returned, and gives 0 if there is none.
func LinesOf(src []byte) func(names ...string) int {
	chunk, err := parse.Parse(bytes.NewReader(parserInput(src)), "")
	if err != nil || len(chunk) == 0 {
		return func(...string) int { return 0 }
	}
	return func(names ...string) int {
		last, ok := chunk[len(chunk)-1].(*ast.ReturnStmt)
		if !ok || len(last.Exprs) == 0 {
			return 0
		}
		at, line := last.Exprs[0], last.Exprs[0].Line()
		for _, name := range names {
			key, value := fieldOf(chunk, at, name)
			if key == nil {
				break
			}
			at, line = value, key.Line()
		}
		return line
	}
}

// fieldOf finds where a field of a table gets its value: in the table itself, or in a statement about the variable that
// holds it, such as m.name = "x" or function m.plan().
func fieldOf(chunk []ast.Stmt, table ast.Expr, name string) (key, value ast.Expr) {
	if t, ok := table.(*ast.TableExpr); ok {
		for _, f := range t.Fields {
			if isText(f.Key, name) {
				return f.Key, f.Value
			}
		}
	}
	variable, ok := table.(*ast.IdentExpr)
	if !ok {
		return nil, nil
	}
	for _, s := range chunk {
		switch s := s.(type) {
		case *ast.LocalAssignStmt:
			if i := slices.Index(s.Names, variable.Value); i >= 0 && i < len(s.Exprs) {
				if t, ok := s.Exprs[i].(*ast.TableExpr); ok {
					key, value = fieldOf(nil, t, name)
				}
			}
		case *ast.AssignStmt:
			if len(s.Lhs) == 1 && isField(s.Lhs[0], variable.Value, name) {
				key, value = s.Lhs[0], s.Rhs[0]
			}
		case *ast.FuncDefStmt:
			if isField(s.Name.Func, variable.Value, name) {
				key, value = s.Name.Func, s.Func
			}
		}
		if key != nil {
			return key, value
		}
	}
	return nil, nil
}

func isText(expr ast.Expr, text string) bool {
	s, ok := expr.(*ast.StringExpr)
	return ok && s.Value == text
}

func isField(expr ast.Expr, variable, name string) bool {
	get, ok := expr.(*ast.AttrGetExpr)
	if !ok {
		return false
	}
	of, ok := get.Object.(*ast.IdentExpr)
	return ok && of.Value == variable && isText(get.Key, name)
}
