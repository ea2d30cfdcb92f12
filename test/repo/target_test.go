package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// targetAssertions returns the type assertions and type switches in which a package takes a target, or one of its groups, for
// something else, or something else for a target. Only the engine may get its own type back, in the changes of its hooks.
func (c compiled) targetAssertions(t *testing.T, path string, names ...string) (places []token.Position) {
	t.Helper()
	var files []*ast.File
	for _, name := range names {
		file, err := parser.ParseFile(c.files, name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		files = append(files, file)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	_, err := (&types.Config{Importer: c.importer}).Check(path, c.files, files, info)
	require.NoError(t, err)
	nameOf := func(e ast.Expr) string {
		if e == nil { // in a type switch
			return ""
		}
		return strings.ReplaceAll(types.Unalias(info.TypeOf(e)).String(), self+"/", "")
	}
	for _, file := range files {
		for node := range ast.Preorder(file) {
			a, ok := node.(*ast.TypeAssertExpr)
			if !ok || nameOf(a.Type) == "*engine.target" {
				continue
			}
			operand := ast.Unparen(a.X)
			if call, ok := operand.(*ast.CallExpr); ok && info.Types[call.Fun].IsType() {
				operand = call.Args[0]
			}
			if targetTypes.MatchString(nameOf(operand)) || targetTypes.MatchString(nameOf(a.Type)) {
				places = append(places, c.files.Position(a.Pos()))
			}
		}
	}
	return places
}

var targetTypes = regexp.MustCompile(`^engine/module\.(Target|Rules|Tasks|Memory|Output|Outside|Upgrade)$`)

// mayHoldTarget is a quick filter for the packages whose types are worth checking.
func mayHoldTarget(t *testing.T, path string, names []string) bool {
	t.Helper()
	return matches(self+"/…", path) && !matches(self+"/lab/…", path) && slices.ContainsFunc(names, func(name string) bool {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		return strings.Contains(string(text), "Target")
	})
}

// assertionSample has a comment at the end of each line that must be refused.
const assertionSample = `package sample
import m "` + self + `/engine/module"
type local interface{ Extra() }
type wrapped struct{ m.Target }
func f(t m.Target, w wrapped, other any) {
	_ = t.(local) // refused
	_ = t.(wrapped) // refused
	_ = w.Target.(local) // refused
	_ = any(t).(local) // refused
	_ = t.Output().(local) // refused
	_ = other.(m.Target) // refused
	_ = other.(local)
	switch t.(type) { // refused
	}
}`

func TestScenarioNoTypeAssertionOnATarget(t *testing.T) {
	c := compile(t, ".")

	t.Run("the source", func(t *testing.T) {
		for path, names := range c.sources {
			if mayHoldTarget(t, path, names) {
				assert.Empty(t, c.targetAssertions(t, path, names...), "add a method to one of the groups in engine/module/target.go")
			}
		}
	})

	t.Run("a sample", func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "sample.go")
		require.NoError(t, os.WriteFile(name, []byte(assertionSample), 0o600))
		var want, got []int
		for i, line := range strings.Split(assertionSample, "\n") {
			if strings.HasSuffix(line, "// refused") {
				want = append(want, i+1)
			}
		}
		for _, place := range c.targetAssertions(t, self+"/modules/sample", name) {
			got = append(got, place.Line)
		}
		require.Equal(t, want, got)
	})
}
