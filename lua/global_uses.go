package lua

import (
	"cmp"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// This file finds out, without running a Lua file, which globals the file reads and defines. Script.UnsetGlobals uses
// the result to warn of misspelled names. There are two passes: scanTree reads the syntax tree, and then scanCode reads
// the bytecode.

// globalUses is what one file does with global variables.
type globalUses struct {
	reads      map[globalAtLine]bool
	firstReads []globalAtLine // the first read of each global, sorted by line
	defined    []string       // the globals that the file gives a value
	// updates counts the assignments that need an earlier value, such as x = x + 1, to both locals and globals.
	updates  map[globalAtLine]int
	updated  []string // the globals that have such an assignment
	locals   []string
	literals []string        // strings and field names
	required map[string]bool // the modules that are passed to require by a literal name
	dynamic  bool            // the file may set globals, or require files, whose names are computed
}

type globalAtLine struct {
	name string
	line int
}

// scanTree finds updates, literals, and the uses of _G and require.
func (u *globalUses) scanTree(chunk []ast.Stmt) {
	u.required = map[string]bool{}
	u.updates = map[globalAtLine]int{}
	scanner := treeScanner{uses: u, understood: map[ast.Expr]bool{}}
	walk(chunk, scanner.visit)
}

type treeScanner struct {
	uses *globalUses
	// understood has the mentions of _G and require whose effect is known, as in _G.x = 1 or require("lib").
	// Any other mention makes the file dynamic.
	understood map[ast.Expr]bool
}

func (s treeScanner) visit(node any) {
	switch n := node.(type) {
	case *ast.AssignStmt:
		s.visitTargets(n.Lhs...)
		for i, target := range n.Lhs[:min(len(n.Lhs), len(n.Rhs))] {
			if v, ok := target.(*ast.IdentExpr); ok && failsOnNil(n.Rhs[i], v.Value) {
				s.uses.updates[globalAtLine{v.Value, v.Line()}]++
			}
		}
	case *ast.FuncDefStmt:
		s.visitTargets(n.Name.Func)
	case *ast.AttrGetExpr:
		s.understood[n.Object] = true // reading _G.x defines nothing; walk visits n.Object after n
	case *ast.StringExpr:
		s.uses.literals = append(s.uses.literals, n.Value)
	case *ast.IdentExpr:
		if (n.Value == "_G" || n.Value == "require") && !s.understood[n] {
			s.uses.dynamic = true
		}
	case *ast.FuncCallExpr:
		s.visitCall(n.Func, n.Args)
	}
}

func (s treeScanner) visitTargets(targets ...ast.Expr) {
	for _, target := range targets {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			s.visitFieldAssignment(field.Object, field.Key)
		}
	}
}

func (s treeScanner) visitFieldAssignment(table, key ast.Expr) {
	if !isName(table, "_G") {
		return
	}
	if name, ok := key.(*ast.StringExpr); ok {
		s.uses.defined = append(s.uses.defined, name.Value)
		s.understood[table] = true
	} else {
		s.uses.dynamic = true
	}
}

func (s treeScanner) visitCall(callee ast.Expr, args []ast.Expr) {
	if isName(callee, "pcall") && len(args) > 0 {
		callee, args = args[0], args[1:] // pcall(require, "lib") counts as require("lib")
	}
	if len(args) == 0 {
		return
	}
	switch name, isLiteral := args[0].(*ast.StringExpr); {
	case isName(callee, "require") && isLiteral:
		s.uses.required[name.Value] = true
		s.understood[callee] = true
	case isName(callee, "rawset") && len(args) > 1:
		s.visitFieldAssignment(args[0], args[1])
	case isName(callee, "rawget"), isName(callee, "pairs"): // these only read their table
		s.understood[args[0]] = true
	}
}

// scanCode finds the reads and assignments of globals in the bytecode, where the compiler has already resolved which
// names are global. The top 6 bits of an instruction are its opcode, and the low 18 bits index the name.
func (u *globalUses) scanCode(main *lua.FunctionProto) {
	firstLine := map[string]int{}
	u.reads = map[globalAtLine]bool{}
	for queue := []*lua.FunctionProto{main}; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		queue = append(queue, p.FunctionPrototypes...)
		for _, local := range p.DbgLocals {
			if !strings.HasPrefix(local.Name, "(") { // generated variables have names in parentheses
				u.locals = append(u.locals, local.Name)
			}
		}
		for i := 0; i < len(p.Code); i++ {
			switch instruction := p.Code[i]; int(instruction >> opcodeShift) {
			case lua.OP_GETGLOBAL:
				name, line := p.Constants[instruction&wideOperand].String(), p.DbgSourcePositions[i]
				firstLine[name] = min(line, cmp.Or(firstLine[name], line))
				u.reads[globalAtLine{name, line}] = true
			case lua.OP_SETGLOBAL:
				u.assign(globalAtLine{p.Constants[instruction&wideOperand].String(), p.DbgSourcePositions[i]})
			case lua.OP_SETLIST:
				// Bits 9 to 17 have the number of a batch of list items, or 0 if the number is too large for them.
				if batch := instruction >> 9 & 0x1ff; batch == 0 {
					i++ // the next word is that number, and not an instruction
				}
			}
		}
	}
	for _, name := range keysOf(firstLine) {
		u.firstReads = append(u.firstReads, globalAtLine{name, firstLine[name]})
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
		var operands []ast.Expr // the parts of top that must not be nil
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
			operands = []ast.Expr{e.Func, e.Receiver}
			stack = append(stack, e.Args...) // f(x) accepts a nil x, but f(x + 1) does not
		}
		if slices.ContainsFunc(operands, func(operand ast.Expr) bool { return isName(operand, name) }) {
			return true
		}
		stack = append(stack, operands...)
	}
	return false
}
