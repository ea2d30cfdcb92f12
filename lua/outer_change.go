package lua

import (
	"cmp"
	"maps"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// A script can group work with step(name, fn), and a resume does not repeat the work of a completed step. But fn may also have set
// a variable that later code needs, as in step("count", function() total = 3 end). If fn cannot be replayed from the journal,
// repeatStep uses this file to search its source for such modifications. There are two kinds:
//  1. an assignment to a variable that is not a local of the step;
//  2. an assignment to a field of a table from outside, even through an alias: local t = totals; t.n = 3.
//
// To see through aliases, the search tracks "referents": the set of tables and functions that an expression may refer to. Each
// local variable and field has a "slot" with such a set. The search takes every branch, and an assignment only adds to a slot, so
// it may report a modification that never happens. Code that the search cannot follow, such as a metamethod of the script, counts
// as a modification.
//
// The search starts from the present values of the variables, which a replay that fails halfway may already have altered:
//
//	function setup()
//	  setup = function() end             -- From here on, a search finds only this empty function.
//	  version = node:query("pveversion") -- The replay fails here.
//	end
//
// So a step is searched before its replay, after each file that the replay loads, and after the failure. Inside parallel(), other
// items may alter the variables too, so the step is also searched when the items take turns.

// outerChange is what a step may do to the values from outside it.
type outerChange struct {
	// line is a line that may modify a variable or table, or 0.
	line int
	// unloadedLine is a line that requires a file which is not loaded yet, or 0. That file has not been searched.
	unloadedLine int
	// waitAliasLine is a line that may modify or call a value which was assigned to shared state inside wait(), or 0.
	waitAliasLine int
	// guests has the guests whose methods the step may call, with the line of a call. A method updates the fields of its guest.
	guests map[*lua.LTable]int
}

func (s *session) newChangeSearch(f *lua.LFunction) *changeSearch {
	c := &changeSearch{
		session: s, function: f, callOfStep: &ast.FuncCallExpr{}, line: 1,
		evaluated: map[closureExpr]referents{},
		slots:     map[valueSlot]referents{}, captured: map[sourceFunction]visibleNames{},
		found: outerChange{guests: map[*lua.LTable]int{}},
	}
	if writtenInLua := !f.IsG; writtenInLua {
		c.file = f.Proto.SourceName
		c.line = max(f.Proto.LineDefined, 1)
	}
	return c
}

// findOuterChange searches a step's function and the functions that it calls, and leaves the result in c.found. If it is
// called again, it considers both the present values of the variables and the values from the earlier searches.
func (c *changeSearch) findOuterChange() {
	c.found.unloadedLine = 0
	// In a Lua loop, a later assignment affects earlier statements. The search repeats until a pass learns nothing new.
	for {
		c.grown = false
		c.searchedFunctions = referents{}
		c.checkedMetatables = referents{}
		c.checkGuestMetatable()
		c.call(c.callOfStep, referents{c.function: true}, c.arguments) // leads to searchBlock
		if c.hasEnded() || !c.grown {
			return
		}
	}
}

// changeSearch is the state of findOuterChange.
type changeSearch struct {
	session    *session
	function   *lua.LFunction // the step's function
	callOfStep ast.Expr       // a made-up call of that function, at which the search starts
	arguments  referentList   // of that call
	exhaustive bool           // the search continues after the first modification

	evaluated map[closureExpr]referents       // what each expression has referred to so far
	slots     map[valueSlot]referents         // what each local variable and field of the step may hold
	captured  map[sourceFunction]visibleNames // the locals around each function that the step creates

	grown             bool      // this pass has added to slots
	searchedFunctions referents // in this pass
	checkedMetatables referents // in this pass
	builtinDepth      int       // the number of calls of Go functions around the current place
	waitDepth         int       // how many of those are calls of wait

	file  string // the step's file
	line  int    // the current line in that file; inside a required file, the line of the call
	found outerChange
}

func (c *changeSearch) hasEnded() bool { return c.found.line != 0 && !c.exhaustive }

func (c *changeSearch) reportChange() { c.found.line = cmp.Or(c.found.line, c.line) }

// visibleNames resolves the variables at one place in the source.
type visibleNames struct {
	function sourceFunction
	locals   map[string]valueSlot
}

// searchBlock returns the names that are visible at the end of the block.
func (c *changeSearch) searchBlock(in visibleNames, block []ast.Stmt) visibleNames {
	for _, statement := range block {
		if inStepFile := in.function.closure.Proto.SourceName == c.file; inStepFile {
			c.line = cmp.Or(statement.Line(), c.line)
		}
		if local, declares := statement.(*ast.LocalAssignStmt); declares {
			in = c.searchLocal(in, local)
		} else {
			c.searchStatement(in, statement)
		}
	}
	return in
}

// searchLocal searches a `local` statement, and returns the names that are visible after it.
func (c *changeSearch) searchLocal(in visibleNames, local *ast.LocalAssignStmt) visibleNames {
	if !isLocalFunction(local) {
		return c.declare(in, local, local.Names, c.evaluateList(in, local.Exprs...))
	}
	inFunction := c.declare(in, local, local.Names, referentList{}) // the function can call itself
	function := c.evaluate(inFunction, local.Exprs[0])
	c.addToSlot(inFunction.locals[local.Names[0]], function)
	return inFunction
}

// declare returns the names that are visible after a declaration.
func (c *changeSearch) declare(in visibleNames, declaration any, names []string, values referentList) visibleNames {
	locals := map[string]valueSlot{}
	maps.Copy(locals, in.locals)
	for i, name := range names {
		locals[name] = valueSlot{declaration, name}
		c.addToSlot(locals[name], values.at(i))
	}
	return visibleNames{in.function, locals}
}

func (c *changeSearch) searchStatement(in visibleNames, statement ast.Stmt) {
	switch n := statement.(type) {
	case *ast.AssignStmt:
		values := c.evaluateList(in, n.Rhs...)
		for i, target := range n.Lhs {
			c.assign(in, target, values.at(i))
		}
	case *ast.FuncDefStmt:
		target := n.Name.Func
		if target == nil { // function t:method()
			target = &ast.AttrGetExpr{Object: n.Name.Receiver, Key: &ast.StringExpr{Value: n.Name.Method}}
		}
		c.assign(in, target, c.evaluate(in, n.Func))
	case *ast.FuncCallStmt:
		c.evaluate(in, n.Expr)
	case *ast.ReturnStmt:
		c.addToSlot(valueSlot{in.function, returnedSlot}, c.evaluateList(in, n.Exprs...).all())
	case *ast.DoBlockStmt:
		c.searchBlock(in, n.Stmts)
	case *ast.IfStmt:
		c.evaluate(in, n.Condition)
		c.searchBlock(in, n.Then)
		c.searchBlock(in, n.Else)
	case *ast.WhileStmt:
		c.evaluate(in, n.Condition)
		c.searchBlock(in, n.Stmts)
	case *ast.RepeatStmt:
		c.evaluate(c.searchBlock(in, n.Stmts), n.Condition) // the condition sees the locals of the body
	case *ast.NumberForStmt:
		c.evaluateList(in, n.Init, n.Limit, n.Step)
		c.searchBlock(c.declare(in, n, []string{n.Name}, referentList{}), n.Stmts)
	case *ast.GenericForStmt:
		c.searchBlock(c.declare(in, n, n.Names, c.loopValues(in, n)), n.Stmts)
	}
}

// assign handles target = value, and detects both kinds of modification.
func (c *changeSearch) assign(in visibleNames, target ast.Expr, value referents) {
	if field, isField := target.(*ast.AttrGetExpr); isField { // setField reports a table from outside
		tables := c.evaluate(in, field.Object)
		c.setField(tables, keysSlot, c.evaluate(in, field.Key)) // a key can be a table too
		c.setField(tables, fieldSlot(field.Key), value)
	} else if local, isLocal := in.locals[lastName(target)]; isLocal {
		c.addToSlot(local, value)
	} else {
		c.reportChange()
		c.addToSlot(c.outerSlot(in, lastName(target)), c.markIfInWait(value))
	}
}

// referents is the set of tables and functions that a slot or an expression may refer to. Numbers and strings are left out,
// because they cannot be modified. Each key has one of these types:
//
//	lua.LValue       a value that existed before the step, such as hosts
//	unknownOuter     a value from outside the step that cannot be inspected, such as a field that a metamethod computes
//	*ast.TableExpr   the table that this constructor in the step creates, such as {list = hosts}
//	sourceFunction   a function whose source is known
//	goResult         the result of a call of one of pxrun's functions, including the tables nested in it
//	pairsIterator    the function that pairs or ipairs returns
//	setByWait        a value that the function passed to wait() has assigned to shared state (see parallel_alias.go)
type referents map[any]bool

type (
	unknownOuter  struct{}
	goResult      struct{ call ast.Expr }
	pairsIterator struct{}
)

type sourceFunction struct {
	definition *ast.FunctionExpr
	// closure is the existing closure in which the function's outer variables are looked up. It is the function itself, or, if
	// the step has yet to create the function, the closure whose code contains the definition.
	closure *lua.LFunction
}

func unionOf(sets ...referents) referents {
	all := referents{}
	for _, set := range sets {
		maps.Copy(all, set)
	}
	return all
}

// referentList is a list of arguments or assigned values. For `a, b, f()`, first has one set for each of the three. The number
// of f's results is not known, so the one set rest stands for every later position.
type referentList struct {
	first []referents
	rest  referents
	// written has the source of the values. It is nil if they are passed indirectly, as by pcall or in a method call.
	written []ast.Expr
}

func listOf(values ...referents) referentList { return referentList{first: values} }

func (l referentList) at(i int) referents {
	if i < len(l.first) {
		return l.first[i]
	}
	return l.rest
}

func (l referentList) from(i int) referentList {
	return referentList{first: l.first[min(i, len(l.first)):], rest: l.rest}
}

func (l referentList) all() referents { return unionOf(unionOf(l.first...), l.rest) }

// valueSlot is a variable or a table field. owner is the variable's declaration in the source, or the table.
type valueSlot struct {
	owner any
	name  string
}

// Values also pass through places that have no name in Lua. These are the names of their slots.
const (
	unknownKeySlot = "(computed)"  // t[k], where k is not a literal string
	allFieldsSlot  = "(fields)"    // everything that is assigned to any field of a table
	keysSlot       = "(keys)"      // the keys of a table, which can be tables too
	metatableSlot  = "(metatable)" // the metatable of a table
	returnedSlot   = "(returned)"  // the results of a function
	varargsSlot    = "(varargs)"   // the "..." of a function
	raisedSlot     = "(raised)"    // the arguments of error()
)

// fieldSlot returns the name of the slot for t[key]. A key that resembles the names above counts as unknown.
func fieldSlot(key ast.Expr) string {
	if text, ok := key.(*ast.StringExpr); ok && !strings.HasPrefix(text.Value, "(") {
		return text.Value
	}
	return unknownKeySlot
}

// addToSlot adds to the values that a slot may hold.
func (c *changeSearch) addToSlot(slot valueSlot, values referents) {
	if all := unionOf(c.slots[slot], values); len(all) > len(c.slots[slot]) {
		c.slots[slot] = all
		c.grown = true // the search is repeated until no slot grows
	}
}

// replayedStep collects the results of these searches.
type replayedStep struct {
	*changeSearch
	thread *lua.LState
	scope  *replay.Scope
}

// watchReplay makes the first search. The caller must defer stop.
func (s *session) watchReplay(l *lua.LState, scope *replay.Scope, f *lua.LFunction) (step *replayedStep, stop func()) {
	step = &replayedStep{changeSearch: s.newChangeSearch(f), thread: l, scope: scope}
	// A resume makes many dry runs. They change nothing, so they save time by making only the last search.
	if !s.root.IsDryRun() {
		step.findOuterChange()
		s.replayedSteps[step] = true
	}
	return step, func() { delete(s.replayedSteps, step) }
}

// searchReplayedSteps searches all steps that are being replayed again. Call it when require has loaded a file.
func (s *session) searchReplayedSteps() {
	for step := range s.replayedSteps {
		step.findOuterChange()
	}
}

// searchStepsAtTurn must be called when the thread l of parallel() continues. It searches that thread's steps again, because
// other threads may have altered their variables. A step whose replay has failed is searched when any thread continues,
// because it is not known when the rest of that step would have run.
func (s *session) searchStepsAtTurn(l *lua.LState) {
	for step := range s.replayedSteps {
		if step.thread == l || step.scope.HasDiverged() {
			step.findOuterChange()
		}
	}
}

// changeAfterFailedReplay makes the last search, and returns what all searches have found.
func (step *replayedStep) changeAfterFailedReplay() outerChange {
	step.findOuterChange()
	change := step.found
	change.line = cmp.Or(change.line, change.unloadedLine) // A file that is still not loaded may set globals.
	return change
}
