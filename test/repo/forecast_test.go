package repo

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// rawPlan are the ways to an earlier task's module name and display text, as "TYPE" or "TYPE.MEMBER" of engine/module.
var rawPlan = []string{"Planned", "Target.Planned", "Situation.Beside", "Situation.Deferred", "RollHost.Work"}

// compiled lists the packages that one package needs, and can check source against them.
type compiled struct {
	files    *token.FileSet
	importer types.Importer
	sources  map[string][]string
}

func compile(t *testing.T, root string) compiled {
	t.Helper()
	out, err := exec.Command("go", "list", "-deps", "-export", "-f",
		`{{.ImportPath}}|{{.Export}}|{{.Dir}}|{{join .GoFiles " "}}`, root).Output()
	require.NoError(t, err)
	c, exports := compiled{files: token.NewFileSet(), sources: map[string][]string{}}, map[string]string{}
	for line := range strings.Lines(string(out)) {
		f := strings.Split(line, "|")
		exports[f[0]] = f[1]
		for name := range strings.FieldsSeq(f[3]) {
			c.sources[f[0]] = append(c.sources[f[0]], filepath.Join(f[2], name))
		}
	}
	c.importer = importer.ForCompiler(c.files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	return c
}

// trespasses returns the places at which a package goes round the forecast.
func (c compiled) trespasses(t *testing.T, path string, names ...string) (places []string) {
	t.Helper()
	contract, err := c.importer.Import(self + "/engine/module")
	require.NoError(t, err)
	forbidden := map[types.Object]bool{}
	for _, name := range rawPlan {
		of, member, isMember := strings.Cut(name, ".")
		object := contract.Scope().Lookup(of)
		if isMember {
			object, _, _ = types.LookupFieldOrMethod(object.Type(), true, contract, member)
		}
		require.NotNil(t, object, name)
		forbidden[object] = true
	}
	var files []*ast.File
	for _, name := range names {
		file, err := parser.ParseFile(c.files, name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		files = append(files, file)
	}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	_, err = (&types.Config{Importer: c.importer}).Check(path, c.files, files, info)
	require.NoError(t, err)
	for ident, object := range info.Uses {
		if forbidden[object] || ident.Name == "ForLua" && path != self+"/modules/scripts" {
			places = append(places, c.files.Position(ident.Pos()).String()+": "+ident.Name)
		}
	}
	return append(places, c.searchedIDs(files, info)...)
}

// storedIDs are the files that read changes of journals and saved plans, which carry no values.
var storedIDs = []string{"modules/cluster/reforms.go", "modules/provision/guest_place.go"}

// searchedIDs returns the places at which the ID of a change is searched or taken apart.
func (c compiled) searchedIDs(files []*ast.File, info *types.Info) (places []string) {
	from := func(e ast.Expr, packages ...string) (name string) {
		selector, ok := e.(*ast.SelectorExpr)
		if !ok {
			return ""
		}
		if owner := info.Uses[selector.Sel].Pkg(); owner == nil || !slices.Contains(packages, owner.Name()) {
			return ""
		}
		return selector.Sel.Name
	}
	isID := func(e ast.Expr) bool { return from(e, "module", "forecast") == "ID" }
	for _, file := range files {
		name := c.files.Position(file.Pos()).Filename
		if slices.ContainsFunc(storedIDs, func(allowed string) bool { return strings.HasSuffix(name, allowed) }) {
			continue
		}
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if ok && from(call.Fun, "strings", "path", "regexp", "lazy") != "" && slices.ContainsFunc(call.Args, isID) {
				places = append(places, c.files.Position(call.Pos()).String()+": ID")
			}
		}
	}
	return places
}

func TestScenarioModulesKnowEarlierTasksOnlyByTheForecast(t *testing.T) {
	c := compile(t, "./modules")
	for path, names := range c.sources {
		part := strings.TrimPrefix(path, self+"/")
		if (matches("modules/…", part) || matches("internal/pve/…", part)) && part != "modules/internal/forecast" {
			require.Empty(t, c.trespasses(t, path, names...), "ask modules/internal/forecast for an effect or a value")
		}
	}

	bad := filepath.Join(t.TempDir(), "bad.go")
	require.NoError(t, os.WriteFile(bad, []byte(`package bad
import m "`+self+`/engine/module"
import "strings"
func guest(c m.Change) bool { return strings.HasPrefix(c.ID, "guest/") }
type wrapped struct{ m.Target }
func joins(t wrapped, h m.RollHost) bool {
	s := t.Situation()
	return t.Planned()[0].Module == "node_join" || s.Deferred[0] == "vm" || s.Beside[0].After != nil || h.Work[0].Summary == ""
}`), 0o600))
	require.Len(t, c.trespasses(t, self+"/modules/bad", bad), 5)
}
