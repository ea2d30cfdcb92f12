package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// selector is the environment variable that switches a mutant on. A test that gives a copy of itself a new environment must pass it on.
const selector = "MUTANT"

var notInNames = regexp.MustCompile(`\W`)

// name is the value of the selector for this mutant, and its identifier in the source.
func (s safeguard) name() string { return "mutant_" + notInNames.ReplaceAllString(s.place, "_") }

// branch is a statement that begins a function, and runs the mutated body instead if its mutant is selected.
type branch struct {
	name   string
	offset int // in the file
	text   string
}

// withSwitches returns a Go file with those of its mutants that can be switched on at run time, and their names.
func withSwitches(file, source string, safeguards []safeguard) (string, []string) {
	positions := token.NewFileSet()
	tree, err := parser.ParseFile(positions, file, source, parser.SkipObjectResolution)
	if err != nil {
		return source, nil
	}
	lines := positions.File(tree.Pos())
	var branches []branch
	for _, s := range safeguards {
		if b, ok := newBranch(lines, tree, source, s); ok {
			branches = append(branches, b)
		}
	}
	if len(branches) == 0 {
		return source, nil
	}
	slices.SortStableFunc(branches, func(a, b branch) int { return cmp.Compare(b.offset, a.offset) }) // an insertion moves what follows
	var names []string
	for _, b := range branches {
		source = source[:b.offset] + b.text + source[b.offset:]
		source += fmt.Sprintf("\nvar %s = mutant_os.Getenv(%q) == %[1]q\n", b.name, selector)
		names = append(names, b.name)
	}
	imports := lines.Offset(tree.Name.End())
	return source[:imports] + `; import mutant_os "os"` + source[imports:], names
}

// newBranch fails for a mutant that is not within the body of a function, or would not mean the same in a closure.
func newBranch(lines *token.File, tree *ast.File, source string, s safeguard) (branch, bool) {
	if _, err := s.replaceIn(source); err != nil {
		return branch{}, false
	}
	start := strings.Index(source, s.text)
	signature, block := enclosingFunction(tree, lines.Pos(start), lines.Pos(start+len(s.text)))
	if block == nil {
		return branch{}, false
	}
	text := func(node ast.Node) string { return source[lines.Offset(node.Pos()):lines.Offset(node.End())] }
	body := strings.Replace(text(block), s.text, s.replacement, 1)
	if _, err := parser.ParseExpr("func() " + body); err != nil || strings.Contains(body, "recover()") {
		return branch{}, false
	}
	call := "func() " + body + "(); return"
	if signature.Results != nil {
		call = "return func() " + text(signature.Results) + body + "()"
	}
	// The line directives make the compiler name the mutant in its errors, and keep the numbers of the other lines.
	line := lines.Line(block.Lbrace)
	statement := fmt.Sprintf("/*line %[1]s:%[2]d*/ if %[1]s { %[3]s }; /*line %[4]s:%[2]d*/", s.name(), line, call, lines.Name())
	return branch{name: s.name(), offset: lines.Offset(block.Lbrace) + 1, text: statement}, true
}

// enclosingFunction returns the outermost function whose body contains a range, or nil.
func enclosingFunction(tree *ast.File, start, end token.Pos) (*ast.FuncType, *ast.BlockStmt) {
	for node := range ast.Preorder(tree) {
		var signature *ast.FuncType
		var body *ast.BlockStmt
		switch function := node.(type) {
		case *ast.FuncDecl:
			signature, body = function.Type, function.Body
		case *ast.FuncLit:
			signature, body = function.Type, function.Body
		}
		if body != nil && body.Pos() <= start && end <= body.End() {
			return signature, body
		}
	}
	return nil, nil
}
