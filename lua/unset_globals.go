package lua

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// In Lua, a misspelt variable is not an error: print(cuont) reads a global that nobody has set, and prints nil. This file finds
// such reads without running the script, and suggests "count".
//
// scanCode reads the bytecode, where the compiler has already resolved which names are global. Before that, scanTree finds what
// only the syntax shows:
//   - _G.x = 1 and rawset(_G, "x", 1) define x.
//   - x = x + 1 is an update. It does not define x, because it fails if x is nil.
//   - require("lib") brings in the globals of another file.
//   - _G[name] = 1 and require(name) may define any global. They make the file "dynamic".

const maxUnsetGlobals = 50 // warnings for one script

// UnsetGlobals warns of globals that are read but never assigned, in the script and the files that it requires. The globals
// of api and those named in given count as assigned.
func (s *Script) UnsetGlobals(api *API, given ...string) (warnings diag.List) {
	idle := newSession(context.Background(), s, Call{API: api, Limits: DefaultLimits()}) // It only lists pxrun's globals.
	defer idle.meter.cancel(context.Canceled)
	// A script that has its own variable "text", for example, does not get pxrun's global of that name.
	isHiddenByScript := func(name string) bool { return slices.Contains(s.assigns, name) }
	assigned := slices.Concat(slices.DeleteFunc(idle.globalNames(), isHiddenByScript), given)

	files, hasUnreadFile := s.withRequired()
	computesNames := false // as in _G[name] = 1
	var stringLiterals []string
	for _, f := range files {
		assigned = append(assigned, f.globals.defined...)
		stringLiterals = append(stringLiterals, f.globals.literals...)
		computesNames = computesNames || f.globals.dynamic
	}
	assigned = lists.SortedSet(assigned)
	for _, f := range files {
		for _, read := range f.globals.firstReads {
			if _, isAssigned := slices.BinarySearch(assigned, read.name); isAssigned {
				continue
			}
			suggestion := diag.DidYouMean(read.name, slices.Concat(assigned, f.globals.locals))
			looksMisspelt := suggestion != "" && !slices.Contains(stringLiterals, read.name)
			if mayMissAssignments := hasUnreadFile || computesNames; mayMissAssignments && !looksMisspelt {
				continue
			}
			text := fmt.Sprintf("The global %q is never assigned, so it is nil.%s", read.name, f.unsetGlobalHint(read, suggestion))
			warnings = append(warnings, diag.Warning("Undefined global", text, f.wordAt(read.line, read.name))...)
			if len(warnings) == maxUnsetGlobals {
				return warnings
			}
		}
	}
	return warnings
}

// providedTo has hints for the globals that only some kinds of script get.
var providedTo = map[string]string{
	"checking": " It is defined only in runbooks.",
	"self":     " It is defined only in gates, hooks, lua tasks, and functions declared with a colon.",
	"guests":   " It is defined only in gates; use cluster():guests().",
	"args":     " It is defined only in runbooks, gates, hooks and lua tasks. A module's functions get it as a parameter.",
	"arg":      " Use args for the script's arguments, and three dots (...) for a function's arguments.",
}

// unsetGlobalHint returns the most specific advice for an undefined global. otherSpelling may be "".
func (s *Script) unsetGlobalHint(read globalAtLine, otherSpelling string) string {
	name, likelyMistake := read.name, otherSpelling
	switch {
	case slices.ContainsFunc(s.globals.localFunctions, func(f localFunction) bool { return f.name == name && f.first <= read.line && read.line <= f.last }):
		return fmt.Sprintf(" The function in local %[1]s = function cannot see its own name: write local function %[1]s.", name)
	case slices.Contains(s.globals.locals, name):
		likelyMistake = " The local variable with this name is not visible here: declare it earlier, or outside its block."
	case otherSpelling == "" && slices.Contains(s.globals.updated, name):
		likelyMistake = fmt.Sprintf(" The variable is read before it is assigned: declare it first, with local %s = ….", name)
	}
	libraryReplacement := elsewhere[name] // for standard Lua libraries that scripts do not have
	return cmp.Or(libraryReplacement, providedTo[name], likelyMistake, fmt.Sprintf(" If that is intended, write _G.%s.", name))
}

// withRequired lists the script and the files that it requires by a literal name.
func (s *Script) withRequired() (files []*Script, hasUnreadFile bool) {
	files = []*Script{s}
	seen := map[string]bool{}
	for i := 0; i < len(files); i++ {
		for _, name := range slices.Sorted(maps.Keys(files[i].globals.required)) {
			if name = strings.ReplaceAll(name, "/", "."); seen[name] {
				continue
			}
			seen[name] = true
			if required := s.runtime.required(name); required != nil {
				files = append(files, required)
			} else {
				hasUnreadFile = true
			}
		}
	}
	return files, hasUnreadFile
}

// required compiles a module; nil if that fails, which require reports when it is called.
func (r *Runtime) required(name string) *Script {
	if r.modules == nil {
		return nil
	}
	path, src, err := r.modules.Source(name)
	if err != nil {
		return nil
	}
	script, _ := r.Compile(path, src)
	return script
}

// wordAt is the place of a variable in a line, or else the whole line.
func (s *Script) wordAt(line int, name string) diag.Range {
	at := diag.Line(s.Name, s.text, line)
	written := s.text[at.Start.Byte:at.End.Byte]
	// The pattern skips t.name, t:name and "name", but accepts the concatenation x..name.
	if m := regexp.MustCompile(`(?:^|\.\.|[^\w.:"'])(` + regexp.QuoteMeta(name) + `)\b`).FindSubmatchIndex(written); m != nil {
		at.Start.Column, at.Start.Byte = at.Start.Column+utf8.RuneCount(written[:m[2]]), at.Start.Byte+m[2]
		at.End.Column, at.End.Byte = at.Start.Column+len(name), at.Start.Byte+len(name)
	}
	return at
}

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

	localFunctions []localFunction
}

// localFunction is a statement `local name = function … end`, with the lines of the function.
type localFunction struct {
	name        string
	first, last int
}

type globalAtLine struct {
	name string
	line int
}

// scanCode finds the reads and assignments of globals in a compiled function, and in all functions nested in it.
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
			switch opcode := int(p.Code[i] >> opcodeShift); opcode {
			case lua.OP_GETGLOBAL:
				read := globalOfInstruction(p, i)
				firstLine[read.name] = min(read.line, cmp.Or(firstLine[read.name], read.line))
				u.reads[read] = true
			case lua.OP_SETGLOBAL:
				u.assign(globalOfInstruction(p, i))
			case lua.OP_SETLIST:
				if setListHasDataWord(p.Code[i]) {
					i++ // the next word is not an instruction
				}
			}
		}
	}
	for _, name := range keysOf(firstLine) {
		u.firstReads = append(u.firstReads, globalAtLine{name, firstLine[name]})
	}
	slices.SortStableFunc(u.firstReads, func(a, b globalAtLine) int { return a.line - b.line })
}

// globalOfInstruction returns the global that instruction i gets or sets. Its operand is the index of the name.
func globalOfInstruction(p *lua.FunctionProto, i int) globalAtLine {
	return globalAtLine{name: p.Constants[p.Code[i]&wideOperand].String(), line: p.DbgSourcePositions[i]}
}

// setListHasDataWord reports whether the operand in bits 9 to 17 is 0, which means that it was too large for them and
// follows in a word of its own.
func setListHasDataWord(instruction uint32) bool { return instruction>>9&0x1ff == 0 }

// assign records an assignment to a global. An update such as x = x + 1 does not count as defining the global.
func (u *globalUses) assign(at globalAtLine) {
	if u.updates[at] > 0 {
		u.updates[at]--
		u.updated = append(u.updated, at.name)
	} else {
		u.defined = append(u.defined, at.name)
	}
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
	case *ast.LocalAssignStmt:
		for i, name := range n.Names[:min(len(n.Names), len(n.Exprs))] {
			if f, ok := n.Exprs[i].(*ast.FunctionExpr); ok && !isLocalFunction(n) {
				s.uses.localFunctions = append(s.uses.localFunctions, localFunction{name, f.Line(), f.LastLine()})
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
