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
	firstReads []globalAtLine // the first read of each, in the order of the lines
	reads      map[globalAtLine]bool
	defined    []string
	updates    map[globalAtLine]int // assignments that fail while their variable is nil, as x = x + 1; it may be a local
	updated    []string             // the globals among them
	locals     []string
	literals   []string // strings and field names
	required   map[string]bool
	dynamic    bool // it may set globals, or require files, whose names are computed
}

type globalAtLine struct {
	name string
	line int
}

// scanCode finds the reads and assignments of globals in the bytecode, where the compiler has already resolved which
// names are global. The top 6 bits of an instruction are its opcode, and the low 18 bits index the name.
func (u *globalUses) scanCode(main *lua.FunctionProto) {
	first := map[string]int{}
	u.reads = map[globalAtLine]bool{}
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
				u.reads[globalAtLine{name, line}] = true
			case lua.OP_SETGLOBAL:
				u.assign(globalAtLine{p.Constants[instruction&0x3ffff].String(), p.DbgSourcePositions[i]})
			case lua.OP_SETLIST:
				if instruction>>9&0x1ff == 0 {
					i++ // the next word is an operand
				}
			}
		}
	}
	for _, name := range keysOf(first) {
		u.firstReads = append(u.firstReads, globalAtLine{name, first[name]})
	}
	slices.SortStableFunc(u.firstReads, func(a, b globalAtLine) int { return a.line - b.line })
}

// assign records an assignment to a global. An update such as x = x + 1 does not count as defining the global.
func (u *globalUses) assign(at globalAtLine) {
	if u.updates[at] > 0 {
		u.updates[at]--
		u.updated = append(u.updated, at.name)
	} else {
		u.defined = append(u.defined, at.name)
	}
}

// failsOnNil reports whether an expression raises an error whenever a variable is nil.
func failsOnNil(expr ast.Expr, name string) bool {
	for stack := []ast.Expr{expr}; len(stack) > 0; {
		var operands []ast.Expr
		top := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		switch e := top.(type) {
		case *ast.ArithmeticOpExpr:
			operands = []ast.Expr{e.Lhs, e.Rhs}
		case *ast.StringConcatOpExpr:
			operands = []ast.Expr{e.Lhs, e.Rhs}
		case *ast.UnaryMinusOpExpr:
			operands = []ast.Expr{e.Expr}
		case *ast.UnaryLenOpExpr:
			operands = []ast.Expr{e.Expr}
		case *ast.AttrGetExpr:
			operands = []ast.Expr{e.Object}
		case *ast.FuncCallExpr:
			operands, stack = []ast.Expr{e.Func, e.Receiver}, append(stack, e.Args...)
		}
		if slices.ContainsFunc(operands, func(operand ast.Expr) bool { return isName(operand, name) }) {
			return true
		}
		stack = append(stack, operands...)
	}
	return false
}

// scanTree finds updates, and the uses of _G and require.
func (u *globalUses) scanTree(chunk []ast.Stmt) {
	u.required, u.updates = map[string]bool{}, map[globalAtLine]int{}
	understood := map[ast.Expr]bool{}
	setsField := func(table, key ast.Expr) {
		if !isName(table, "_G") {
			return
		}
		if name, ok := key.(*ast.StringExpr); ok {
			u.defined, understood[table] = append(u.defined, name.Value), true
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
			for i, target := range n.Lhs[:min(len(n.Lhs), len(n.Rhs))] {
				if v, ok := target.(*ast.IdentExpr); ok && failsOnNil(n.Rhs[i], v.Value) {
					u.updates[globalAtLine{v.Value, v.Line()}]++
				}
			}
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
