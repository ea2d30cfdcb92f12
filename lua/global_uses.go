package lua

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// globalUses is what one file does with global variables.
type globalUses struct {
	read     []globalRead // the first read of each, in the order of the lines
	set      []string
	locals   []string
	literals []string // strings and field names
	required map[string]bool
	dynamic  bool // it may set globals, or require files, whose names are computed
}

type globalRead struct {
	name string
	line int
}

// scanCode finds the plain reads and assignments. The compiler has decided which names are global.
func (u *globalUses) scanCode(main *lua.FunctionProto) {
	first := map[string]int{}
	for queue := []*lua.FunctionProto{main}; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		queue = append(queue, p.FunctionPrototypes...)
		for _, local := range p.DbgLocals {
			if !strings.HasPrefix(local.Name, "(") {
				u.locals = append(u.locals, local.Name)
			}
		}
		for i := 0; i < len(p.Code); i++ {
			switch instruction := p.Code[i]; int(instruction >> 26) {
			case lua.OP_GETGLOBAL:
				name, line := p.Constants[instruction&0x3ffff].String(), p.DbgSourcePositions[i]
				first[name] = min(line, cmp.Or(first[name], line))
			case lua.OP_SETGLOBAL:
				u.set = append(u.set, p.Constants[instruction&0x3ffff].String())
			case lua.OP_SETLIST:
				if instruction>>9&0x1ff == 0 {
					i++ // the next word is an operand
				}
			}
		}
	}
	for _, name := range keysOf(first) {
		u.read = append(u.read, globalRead{name, first[name]})
	}
	slices.SortStableFunc(u.read, func(a, b globalRead) int { return a.line - b.line })
}

// scanTree finds the uses of _G and require.
func (u *globalUses) scanTree(chunk []ast.Stmt) {
	u.required = map[string]bool{}
	understood := map[ast.Expr]bool{}
	setsField := func(table, key ast.Expr) {
		if !isName(table, "_G") {
			return
		}
		if name, ok := key.(*ast.StringExpr); ok {
			u.set, understood[table] = append(u.set, name.Value), true
		} else {
			u.dynamic = true
		}
	}
	assigns := func(targets ...ast.Expr) {
		for _, target := range targets {
			if field, ok := target.(*ast.AttrGetExpr); ok {
				setsField(field.Object, field.Key)
			}
		}
	}
	walk(chunk, func(node any) {
		switch n := node.(type) {
		case *ast.AssignStmt:
			assigns(n.Lhs...)
		case *ast.FuncDefStmt:
			assigns(n.Name.Func)
		case *ast.AttrGetExpr:
			understood[n.Object] = true
		case *ast.StringExpr:
			u.literals = append(u.literals, n.Value)
		case *ast.IdentExpr:
			u.dynamic = u.dynamic || (n.Value == "_G" || n.Value == "require") && !understood[n]
		case *ast.FuncCallExpr:
			callee, args := n.Func, n.Args
			if isName(callee, "pcall") && len(args) > 0 {
				callee, args = args[0], args[1:]
			}
			if len(args) == 0 {
				return
			}
			switch name, literal := args[0].(*ast.StringExpr); {
			case isName(callee, "require") && literal:
				u.required[name.Value], understood[callee] = true, true
			case isName(callee, "rawset") && len(args) > 1:
				setsField(args[0], args[1])
			case isName(callee, "rawget"), isName(callee, "pairs"):
				understood[args[0]] = true
			}
		}
	})
}

func isName(expr ast.Expr, name string) bool {
	ident, ok := expr.(*ast.IdentExpr)
	return ok && ident.Value == name
}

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
