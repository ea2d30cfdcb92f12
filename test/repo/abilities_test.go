package repo

import (
	"go/ast"
	"go/parser"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// targetWrappers are the structs that embed module.Target and so hide its abilities, each with the abilities that it needs.
var targetWrappers = map[string]string{
	"modules/ceph.without":            "none: ceph_node only reads Ceph's state through it",
	"modules/internal/forecast.ahead": "those that forecast.Of uses",
	"modules/scripts.own":             "those that a Lua environment uses",
}

// checkedPackage is the source of a package with its types.
type checkedPackage struct {
	*types.Package
	files []*ast.File
	info  *types.Info
}

func (c compiled) check(t *testing.T, path string, names ...string) checkedPackage {
	t.Helper()
	p := checkedPackage{info: &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}}}
	for _, name := range names {
		file, err := parser.ParseFile(c.files, name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		p.files = append(p.files, file)
	}
	var err error
	p.Package, err = (&types.Config{Importer: c.importer}).Check(path, c.files, p.files, p.info)
	require.NoError(t, err)
	return p
}

// contract is the list in engine/abilities.go.
type contract struct {
	engine checkedPackage
	all    *types.Interface
	listed []string // by typeName, with module.Target
}

const targetType = "engine/module.Target"

func typeName(of types.Type) string {
	return strings.TrimPrefix(types.Unalias(of).String(), self+"/")
}

func (c compiled) readContract(t *testing.T) contract {
	t.Helper()
	engine := c.check(t, self+"/engine", c.sources[self+"/engine"]...)
	all, ok := engine.Scope().Lookup("abilities").Type().Underlying().(*types.Interface)
	require.True(t, ok)
	k := contract{engine: engine, all: all}
	for ability := range all.EmbeddedTypes() {
		k.listed = append(k.listed, typeName(ability))
	}
	return k
}

// isTarget reports whether an expression is a module's target. Packages that cannot import engine/module have it in a
// parameter named target, or in an interface of their own named Target.
func (k contract) isTarget(e ast.Expr, info *types.Info) bool {
	e = ast.Unparen(e)
	if call, ok := e.(*ast.CallExpr); ok && info.Types[call.Fun].IsType() && k.isTarget(call.Args[0], info) {
		return true
	}
	if name, ok := e.(*ast.Ident); ok && name.Name == "target" {
		return true
	}
	return k.isTargetType(info.TypeOf(e))
}

func (k contract) isTargetType(of types.Type) bool {
	if name := typeName(of); slices.Contains(k.listed, name) || strings.HasSuffix(name, ".Target") {
		return true
	}
	wider, ok := of.Underlying().(*types.Interface)
	return ok && slices.ContainsFunc(slices.Collect(wider.EmbeddedTypes()), k.isTargetType)
}

// assertion returns the operand and the types of a type assertion or a type switch; no types for any other node.
func assertion(node ast.Node) (operand ast.Expr, asserted []ast.Expr) {
	switch node := node.(type) {
	case *ast.TypeAssertExpr:
		if node.Type != nil {
			return node.X, []ast.Expr{node.Type}
		}
	case *ast.TypeSwitchStmt:
		for part := range ast.Preorder(node.Assign) {
			if guard, ok := part.(*ast.TypeAssertExpr); ok && guard.Type == nil {
				operand = guard.X
			}
		}
		for _, clause := range node.Body.List {
			asserted = append(asserted, clause.(*ast.CaseClause).List...)
		}
	}
	return operand, asserted
}

// unlistedAssertions returns the interfaces that a package asserts a target to, and that the contract lacks.
func (k contract) unlistedAssertions(p checkedPackage) (unlisted []ast.Expr) {
	for _, file := range p.files {
		for node := range ast.Preorder(file) {
			operand, asserted := assertion(node)
			for _, e := range asserted {
				to := p.info.TypeOf(e)
				if types.IsInterface(to) && !slices.Contains(k.listed, typeName(to)) && k.isTarget(operand, p.info) {
					unlisted = append(unlisted, e)
				}
			}
		}
	}
	return unlisted
}

// wrappers returns the structs of a package that embed module.Target.
func wrappers(p checkedPackage) (names []string) {
	embedsTarget := func(f *types.Var) bool { return f.Embedded() && typeName(f.Type()) == targetType }
	for _, object := range p.info.Defs {
		if _, isType := object.(*types.TypeName); !isType {
			continue
		}
		s, ok := object.Type().Underlying().(*types.Struct)
		if ok && slices.ContainsFunc(slices.Collect(s.Fields()), embedsTarget) {
			names = append(names, typeName(object.Type()))
		}
	}
	return names
}

// mayHoldTarget is a quick filter for the packages whose types are worth checking.
func mayHoldTarget(t *testing.T, path string, names []string) bool {
	t.Helper()
	if !matches(self+"/…", path) || matches(self+"/lab/…", path) || matches(self+"/lua/…", path) {
		return false
	}
	return matches(self+"/internal/plan/…", path) || slices.ContainsFunc(names, func(name string) bool {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		return strings.Contains(string(text), "Target")
	})
}

// assertionSample has a comment at the end of each line that must be refused.
const assertionSample = `package sample
import m "` + self + `/engine/module"
type local interface{ Performing() bool }
type alias = interface{ Performing() bool }
type Target interface{ Warn(host, text string) }
type wider interface{ m.Target; Extra() }
type wrapped struct{ m.Target }
func get[A any](t m.Target) A { return t.(A) } // refused
func f(t m.Target, w wrapped, narrow Target, wide wider, p m.Phased, target, other any) {
	_ = t.(interface{ Performing() bool }) // refused
	_ = t.(local) // refused
	_ = t.(alias) // refused
	_ = w.Target.(local) // refused
	_ = any(t).(local) // refused
	_ = narrow.(local) // refused
	_ = wide.(local) // refused
	_ = p.(local) // refused
	_ = target.(local) // refused
	_ = other.(local)
	_ = t.(m.Phased)
	_ = t.(wrapped)
	switch v := t.(type) {
	case nil, m.Teller:
	case m.Phased, local: // refused
	case interface{ Extra() }: // refused
	default:
		_ = v
	}
}`

func TestScenarioModulesReachOnlyListedAbilities(t *testing.T) {
	c := compile(t, ".")
	k := c.readContract(t)

	t.Run("the source", func(t *testing.T) {
		var found []string
		for path, names := range c.sources {
			if !mayHoldTarget(t, path, names) {
				continue
			}
			p := c.check(t, path, names...)
			for _, e := range k.unlistedAssertions(p) {
				t.Errorf("%s: a target is asserted to %s: name the interface, and list it in engine/abilities.go",
					c.files.Position(e.Pos()), types.ExprString(e))
			}
			found = append(found, wrappers(p)...)
		}
		assert.ElementsMatch(t, slices.Collect(maps.Keys(targetWrappers)), found,
			"a wrapper hides the abilities of its target: forward those that are needed, and list it in targetWrappers")
	})

	t.Run("the engine's target", func(t *testing.T) {
		target := types.NewPointer(k.engine.Scope().Lookup("target").Type())
		declared := types.NewMethodSet(k.all)
		for method := range types.NewMethodSet(target).Methods() {
			if m := method.Obj(); m.Exported() && declared.Lookup(nil, m.Name()) == nil {
				t.Errorf("target.%s is exported, but is in no interface of engine/abilities.go", m.Name())
			}
		}
	})

	t.Run("a sample", func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "sample.go")
		require.NoError(t, os.WriteFile(name, []byte(assertionSample), 0o600))
		p := c.check(t, self+"/modules/sample", name)
		var want, got []int
		for i, line := range strings.Split(assertionSample, "\n") {
			if strings.HasSuffix(line, "// refused") {
				want = append(want, i+1)
			}
		}
		for _, e := range k.unlistedAssertions(p) {
			got = append(got, c.files.Position(e.Pos()).Line)
		}
		require.Equal(t, want, got)
		require.Equal(t, []string{"modules/sample.wrapped"}, wrappers(p))
	})
}
