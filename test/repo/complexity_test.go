package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The linter judges only changed lines, so it would miss a function that grows below an unchanged first line.
func TestUpgradeFunctionsStaySimple(t *testing.T) {
	const limit = 25
	paths, err := filepath.Glob("modules/upgrade/*.go")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	files := token.NewFileSet()
	for _, path := range paths {
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, declaration := range file.Decls {
			assert.LessOrEqual(t, complexity(declaration), limit, "%s: split this function", files.Position(declaration.Pos()))
		}
	}
}

// complexity is the cyclomatic complexity of a declaration, with the function literals in it. A default branch counts too.
func complexity(declaration ast.Decl) int {
	paths := 1
	for node := range ast.Preorder(declaration) {
		switch n := node.(type) {
		case *ast.IfStmt, *ast.ForStmt, *ast.RangeStmt, *ast.CaseClause, *ast.CommClause:
			paths++
		case *ast.BinaryExpr:
			if n.Op == token.LAND || n.Op == token.LOR {
				paths++
			}
		}
	}
	return paths
}
