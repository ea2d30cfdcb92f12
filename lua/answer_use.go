package lua

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// This file finds in a script's text what it does with the answer of a call. The record alone cannot tell a failed check
// and its cleanup from a saved value and its change: both are a read that a change follows.

// callSite stands for the calls of one name on one line.
type callSite struct {
	line int
	name string
}

// answerUses has the zero Use wherever the text leaves a doubt.
type answerUses map[callSite]replay.Use

// returnedAnswer is the role of an answer that only the function's caller uses.
const returnedAnswer replay.Role = "returned"

// useOfAnswer says what the script does with the answer of the function that it is calling.
func (s *session) useOfAnswer(l *lua.LState, name string) replay.Use {
	if s.answerUses == nil {
		s.answerUses = findAnswerUses(s.script.statements())
	}
	for level := 1; ; level++ {
		frame, ok := l.GetStack(level)
		if !ok {
			return replay.Use{}
		}
		if _, err := l.GetInfo("Sln", frame, lua.LNil); err != nil {
			return replay.Use{}
		}
		use := s.answerUses[callSite{frame.CurrentLine, name}]
		switch {
		case frame.Name == "pcall":
		case frame.Source != s.script.Name:
			return replay.Use{}
		case use.Role != returnedAnswer:
			return use
		}
		name = frame.Name
	}
}

// isCalledByPcall reports whether an error of the running function is only an answer.
func isCalledByPcall(l *lua.LState) bool {
	frame, ok := l.GetStack(1)
	if !ok {
		return false
	}
	_, err := l.GetInfo("n", frame, lua.LNil)
	return err == nil && frame.Name == "pcall"
}

func findAnswerUses(script []ast.Stmt) answerUses {
	byCall := map[*ast.FuncCallExpr]replay.Use{}
	noteUses(byCall, script)
	var calls []*ast.FuncCallExpr
	uses := answerUses{}
	unused := map[ast.Expr]bool{}
	walk(script, func(node any) {
		if statement, isCall := node.(*ast.FuncCallStmt); isCall {
			unused[statement.Expr] = true
		}
		for _, block := range blocksOf(node) {
			noteUses(byCall, block)
		}
		if call, isCall := node.(*ast.FuncCallExpr); isCall {
			calls = append(calls, call)
		}
	})
	used := map[callSite]bool{}
	for _, call := range calls {
		site := callSite{call.Line(), calledName(call)}
		if !used[site] {
			uses[site] = byCall[call]
			used[site] = !unused[call]
		} else if !unused[call] && uses[site] != byCall[call] {
			uses[site] = replay.Use{}
		}
	}
	return uses
}

func blocksOf(node any) [][]ast.Stmt {
	switch n := node.(type) {
	case *ast.FunctionExpr:
		return [][]ast.Stmt{n.Stmts}
	case *ast.IfStmt:
		return [][]ast.Stmt{n.Then, n.Else}
	case *ast.DoBlockStmt:
		return [][]ast.Stmt{n.Stmts}
	case *ast.WhileStmt:
		return [][]ast.Stmt{n.Stmts}
	case *ast.RepeatStmt:
		return [][]ast.Stmt{append(slices.Clone(n.Stmts), &ast.WhileStmt{Condition: n.Condition})}
	case *ast.NumberForStmt:
		return [][]ast.Stmt{n.Stmts}
	case *ast.GenericForStmt:
		return [][]ast.Stmt{n.Stmts}
	}
	return nil
}

// noteUses gives each call in a block the use of its statement. Inner blocks come later, and correct that for their calls.
func noteUses(byCall map[*ast.FuncCallExpr]replay.Use, block []ast.Stmt) {
	uses := make([]replay.Use, len(block))
	users := map[string][]int{} // the later statements that have each name
	for i, statement := range slices.Backward(block) {
		uses[i] = useIn(statement, block[i+1:])
		if local, isLocal := statement.(*ast.LocalAssignStmt); isLocal {
			var later []int
			for _, name := range local.Names {
				later = append(later, users[name]...)
				delete(users, name)
			}
			uses[i] = useOfVariable(block, i, later, uses)
		}
		prints := isCallOf(statement, "print", "log")
		walk(block[i:i+1], func(node any) {
			switch n := node.(type) {
			case *ast.FuncCallExpr:
				byCall[n] = uses[i]
			case *ast.IdentExpr:
				if !prints {
					users[n.Value] = append(users[n.Value], i)
				}
			}
		})
	}
}

// useOfVariable is the use that all statements with a variable share. Only a check of nothing else may stand further away
// than the next statement: any other may compare the variable with a later state, or restore it.
func useOfVariable(block []ast.Stmt, declared int, users []int, uses []replay.Use) (shared replay.Use) {
	names := block[declared].(*ast.LocalAssignStmt).Names
	for n, i := range users {
		checks := uses[i].Role == replay.Check && testsOnly(block[i], names)
		if shared.Role == replay.Check && i == declared+1 && uses[i].Role == replay.Input {
			continue // the value is logged before it is checked
		}
		distant := i > declared+1 && !checks
		if distant || (n > 0 && uses[i] != shared) {
			return replay.Use{}
		}
		shared = uses[i]
	}
	return shared
}

// testsOnly reports whether the condition of an if or an assert has no other variables than these.
func testsOnly(statement ast.Stmt, names []string) bool {
	var condition ast.Expr
	if branch, isIf := statement.(*ast.IfStmt); isIf {
		condition = branch.Condition
	} else if call := callIn(statement); call != nil && len(call.Args) > 0 {
		condition = call.Args[0]
	}
	only := condition != nil
	walk([]ast.Stmt{&ast.IfStmt{Condition: condition}}, func(node any) {
		if name, isName := node.(*ast.IdentExpr); isName && name.Value != "tonumber" {
			only = only && slices.Contains(names, name.Value)
		}
	})
	return only
}

// useIn is what a statement does with its values. rest are the statements after it.
func useIn(statement ast.Stmt, rest []ast.Stmt) replay.Use {
	branch, isIf := statement.(*ast.IfStmt)
	switch {
	case is[*ast.ReturnStmt](statement):
		return replay.Use{Role: returnedAnswer}
	case isCallOf(statement, "assert", "print", "log"):
		return replay.Use{Role: replay.Check}
	case isDirectCall(statement):
		return replay.Use{Role: replay.Input}
	case !isIf:
		return replay.Use{}
	}
	body := branch.Then
	if len(body) == 1 && isBareReturn(body[0]) {
		body = rest
	}
	if endsInError(body) || endsInError(branch.Else) {
		return replay.Use{Role: replay.Check}
	}
	body = slices.DeleteFunc(slices.Clone(body), func(s ast.Stmt) bool { return isCallOf(s, "print", "log") })
	if len(branch.Else) > 0 || slices.ContainsFunc(body, func(s ast.Stmt) bool { return !isDirectCall(s) }) {
		return replay.Use{}
	}
	return replay.Use{Role: replay.Guard, Calls: len(body)}
}

func isBareReturn(statement ast.Stmt) bool {
	r, isReturn := statement.(*ast.ReturnStmt)
	return isReturn && len(r.Exprs) == 0
}

func endsInError(block []ast.Stmt) bool {
	return len(block) > 0 && isCallOf(block[len(block)-1], "error", "fail", "retry")
}

// isDirectCall reports whether a statement is one call of pxrun, and not of a function of the script that may make many.
func isDirectCall(statement ast.Stmt) bool {
	return isCallOf(statement, "task", "notify", "run", "query", "write", "api", "post", "put", "patch", "delete", "request",
		"start", "shutdown", "reboot", "set", "snapshot", "delete_snapshot", "rollback", "migrate") && !callsOwnFunction(statement)
}

func callsOwnFunction(statement ast.Stmt) bool {
	return is[*ast.IdentExpr](callIn(statement).Func) && !isCallOf(statement, "task", "notify")
}

func isCallOf(statement ast.Stmt, names ...string) bool {
	call := callIn(statement)
	return call != nil && slices.Contains(names, calledName(call))
}

// callIn is the call that a statement consists of, or nil.
func callIn(statement ast.Stmt) (call *ast.FuncCallExpr) {
	if s, isCall := statement.(*ast.FuncCallStmt); isCall {
		call, _ = s.Expr.(*ast.FuncCallExpr)
	}
	return call
}

func calledName(call *ast.FuncCallExpr) string { return cmp.Or(call.Method, lastName(call.Func)) }
