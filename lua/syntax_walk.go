package lua

import (
	"reflect"

	"github.com/yuin/gopher-lua/ast"
)

// This file has helpers for the analyses that read the syntax tree of a Lua file.

// walk visits each node of a syntax tree before its children. It does not recurse: the depth has not been checked yet.
func walk(chunk []ast.Stmt, visit func(node any)) {
	for stack := []reflect.Value{reflect.ValueOf(chunk)}; len(stack) > 0; {
		v := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if !v.IsValid() || !v.CanInterface() {
			continue
		}
		switch v.Kind() {
		case reflect.Pointer:
			if !v.IsNil() {
				visit(v.Interface())
			}
			stack = append(stack, v.Elem())
		case reflect.Interface:
			stack = append(stack, v.Elem())
		case reflect.Slice:
			for i := range v.Len() {
				stack = append(stack, v.Index(i))
			}
		case reflect.Struct:
			for i := range v.NumField() {
				stack = append(stack, v.Field(i))
			}
		default:
		}
	}
}

func isName(expr ast.Expr, name string) bool {
	ident, ok := expr.(*ast.IdentExpr)
	return ok && ident.Value == name
}
