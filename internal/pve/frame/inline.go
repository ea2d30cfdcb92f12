package frame

import (
	"maps"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// inlined is how a worker runs a command.
type inlined struct{ definition, call string }

// inline turns the command sh -c 'SCRIPT' into the definition of the function "inline" and its call, which needs no process.
// Any other command, and a script that could disturb later reads in the same shell, is returned as the call.
func inline(command string) inlined {
	script, arguments, ok := shellScript(command)
	if !ok {
		return inlined{call: command}
	}
	file, err := parseShell(script)
	if err != nil || len(file.Stmts) == 0 {
		return inlined{call: command}
	}
	in := inliner{script: script, variables: map[string]bool{}}
	in.visit(file, topLevel)
	if in.needsShell {
		return inlined{call: command}
	}
	reset := ""
	if len(in.variables) > 0 {
		reset = "unset " + strings.Join(slices.Sorted(maps.Keys(in.variables)), " ") + "; "
	}
	definition := "inline() { " + reset + in.edited + script[in.copied:] + "\n}\n"
	if in.changesFolder {
		arguments += `; cd "$FOLDER" || cd /`
	}
	return inlined{definition, "inline" + arguments}
}

func parseShell(text string) (*syntax.File, error) {
	return syntax.NewParser(syntax.Variant(syntax.LangPOSIX)).Parse(strings.NewReader(text), "")
}

// shellScript splits sh -c 'SCRIPT' [sh ARGUMENT…]. The arguments remain shell text.
func shellScript(command string) (script, arguments string, ok bool) {
	rest, ok := strings.CutPrefix(command, "sh -c '")
	for ok {
		var part string
		part, rest, _ = strings.Cut(rest, "'")
		script += part
		if rest == "" || rest == " sh" || strings.HasPrefix(rest, " sh ") {
			return script, strings.TrimPrefix(rest, " sh"), true
		}
		script += "'"
		rest, ok = strings.CutPrefix(rest, `"'"'`)
	}
	return "", "", false
}

// scope is where a statement of a script runs.
type scope int

const (
	topLevel scope = iota
	inFunction
	inSubshell
)

// inliner replaces exit and exec in a script, and finds what else the script does to its shell.
type inliner struct {
	script     string
	edited     string // replaces script[:copied]
	copied     uint
	variables  map[string]bool // the script expects these to be unset at first
	needsShell bool

	changesFolder bool
}

func (in *inliner) visit(root syntax.Node, where scope) {
	syntax.Walk(root, func(node syntax.Node) bool {
		if inner := scopeOf(node); inner > where {
			in.visit(node, inner)
			return false
		}
		switch n := node.(type) {
		case *syntax.Stmt:
			in.refuseIf(n.Background)
		case *syntax.ParamExp:
			in.refuseIf(slices.Contains([]string{"$", "0", "PPID"}, n.Param.Value))
			in.noteVariable(n.Param.Value)
		case *syntax.CallExpr:
			in.visitCall(n, where)
		}
		return true
	})
}

func scopeOf(node syntax.Node) scope {
	switch n := node.(type) {
	case *syntax.FuncDecl:
		return inFunction
	case *syntax.Subshell, *syntax.CmdSubst:
		return inSubshell
	case *syntax.BinaryCmd:
		if n.Op == syntax.Pipe {
			return inSubshell
		}
	}
	return topLevel
}

func (in *inliner) refuseIf(unsafe bool) { in.needsShell = in.needsShell || unsafe }

// isPrivate is false for the variables of the environment and of the shared shell, which are in upper case.
func isPrivate(variable string) bool { return variable[0] >= 'a' && variable[0] <= 'z' }

func (in *inliner) noteVariable(name string) {
	if isPrivate(name) {
		in.variables[name] = true
	}
}

func (in *inliner) visitCall(call *syntax.CallExpr, where scope) {
	for _, assignment := range call.Assigns {
		in.noteVariable(assignment.Name.Value)
		lasting := len(call.Args) == 0 && where != inSubshell
		in.refuseIf(lasting && !isPrivate(assignment.Name.Value))
	}
	if len(call.Args) == 0 || where == inSubshell {
		return
	}
	switch word := call.Args[0]; word.Lit() {
	case "cd":
		in.changesFolder = true
	case "trap", "export", "unset", "readonly", "umask", "ulimit", "eval", ".":
		in.needsShell = true
	case "set":
		in.refuseIf(len(call.Args) < 2 || call.Args[1].Lit() != "--")
	case "exit":
		in.refuseIf(where == inFunction)
		in.replace(word, "return")
	case "exec":
		in.refuseIf(where == inFunction || len(call.Args) == 1 || len(call.Assigns) > 0)
		in.replace(call, "{"+in.script[word.End().Offset():call.End().Offset()]+"; return; }")
	}
}

func (in *inliner) replace(node syntax.Node, text string) {
	in.edited += in.script[in.copied:node.Pos().Offset()] + text
	in.copied = node.End().Offset()
}
