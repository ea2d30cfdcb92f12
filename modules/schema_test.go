package modules_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// all are the modules that pxrun has.
var all = module.NewRegistry(modules.All()...)

// fileSchema is the schema of files that pxrun schema writes.
func fileSchema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	compiled, err := compileFileSchema()
	require.NoError(t, err)
	return compiled
}

// compileFileSchema takes more than a second, so the tests share its result.
var compileFileSchema = sync.OnceValues(func() (*jsonschema.Schema, error) {
	text, err := runbooks.Language(all).JSON()
	if err != nil {
		return nil, err
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("pxrun.json", document); err != nil {
		return nil, err
	}
	return compiler.Compile("pxrun.json")
})

// jsonForm is a text of HCL in HCL's JSON syntax.
func jsonForm(t *testing.T, src []byte, name string) any {
	t.Helper()
	file, diags := hclsyntax.ParseConfig(src, name, hcl.InitialPos)
	require.False(t, diags.HasErrors(), "%s", diags)
	text, err := json.Marshal(jsonBody(t, file.Body.(*hclsyntax.Body), src))
	require.NoError(t, err)
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	require.NoError(t, err)
	return value
}

func jsonBody(t *testing.T, body *hclsyntax.Body, src []byte) map[string]any {
	t.Helper()
	made := map[string]any{}
	for name, attr := range body.Attributes {
		made[name] = jsonExpression(t, attr.Expr, src)
	}
	for _, b := range body.Blocks {
		value := any(jsonBody(t, b.Body, src))
		for i := len(b.Labels) - 1; i >= 0; i-- {
			value = map[string]any{b.Labels[i]: value}
		}
		all, _ := made[b.Type].([]any)
		made[b.Type] = append(all, value)
	}
	return made
}

func jsonExpression(t *testing.T, e hclsyntax.Expression, src []byte) any {
	t.Helper()
	switch e := e.(type) {
	case *hclsyntax.TupleConsExpr:
		list := []any{}
		for _, item := range e.Exprs {
			list = append(list, jsonExpression(t, item, src))
		}
		return list
	case *hclsyntax.ObjectConsExpr:
		object := map[string]any{}
		for _, item := range e.Items {
			key, diags := item.KeyExpr.Value(nil)
			require.False(t, diags.HasErrors(), "%s", diags)
			object[key.AsString()] = jsonExpression(t, item.ValueExpr, src)
		}
		return object
	}
	if v, diags := e.Value(nil); !diags.HasErrors() {
		return ctyjson.SimpleJSONValue{Value: v}
	}
	return "${" + string(e.Range().SliceBytes(src)) + "}"
}

func inRunbook(steps string) string { return "runbook \"all\" {\n" + steps + "\n}" }

func TestScenarioTheSchemaAcceptsWhatIsRight(t *testing.T) {
	compiled := fileSchema(t)
	checked := 0
	check := func(src []byte, name string) {
		checked++
		require.NoError(t, compiled.Validate(jsonForm(t, src, name)), name)
	}
	files, err := filepath.Glob("../examples/*/*.hcl")
	require.NoError(t, err)
	for _, name := range files {
		src, err := os.ReadFile(name)
		require.NoError(t, err)
		check(src, name)
	}
	for _, name := range stock.Names() {
		src, _ := stock.Source(name)
		check(src, name+".hcl")
	}
	for _, name := range all.Names() {
		m, _ := all.Get(name)
		for part := range strings.SplitSeq(m.Spec().Doc, "```hcl\n") {
			example, _, closed := strings.Cut(part, "```")
			if closed && strings.HasPrefix(example, "task ") {
				check([]byte(inRunbook(example)), name)
			}
		}
	}
	check([]byte(inRunbook(dynamicDisk("disk", "size"))), "dynamic.hcl")
	require.Greater(t, checked, 60)
}

func dynamicDisk(block, attribute string) string {
	return `task "vm" "v" {
  id = 100
  dynamic "` + block + `" {
    for_each = var.disks
    labels   = [disk.key]
    content { ` + attribute + ` = disk.value }
  }
}`
}

func TestScenarioTheSchemaRefusesWhatIsWrong(t *testing.T) {
	compiled := fileSchema(t)
	for src, where := range map[string]string{
		inRunbook(dynamicDisk("disc", "size")):                                "/dynamic/0/disc",
		inRunbook(dynamicDisk("disk", "sise")):                                "'sise'",
		`hots "web1" { address = "192.0.2.1" }`:                               "'hots'",
		`host "web1" { adress = "192.0.2.1" }`:                                "'adress'",
		inRunbook(`task "gate" "g" { scrip = "x" }`):                          "'scrip'",
		inRunbook(`task "lua" "g" {}`):                                        "'script'",
		inRunbook(`task "rolling_upgrade" "g" { rebot = "never" }`):           "'rebot'",
		inRunbook("parallel {\n task \"gate\" \"g\" { script = [\"a\"] }\n}"): "/script",
	} {
		err := compiled.Validate(jsonForm(t, []byte(src), "wrong.hcl"))
		require.Error(t, err, src)
		require.ErrorContains(t, err, where, src)
	}
	// A runbook or module of the site may take anything.
	require.NoError(t, compiled.Validate(jsonForm(t, []byte(inRunbook(`task "my_own" "g" { anything = 1 }`)), "own.hcl")))
}

// Whatever the language has, editors show a sentence about it.
func TestTheLanguageIsDescribed(t *testing.T) {
	seen := map[*runbooks.BlockType]bool{}
	var walk func(b *runbooks.BlockType, place string)
	walk = func(b *runbooks.BlockType, place string) {
		if seen[b] {
			return
		}
		seen[b] = true
		if b.Name != "" {
			require.NotEmpty(t, b.Doc, place)
		}
		for _, a := range b.Attributes {
			require.NotEmpty(t, a.Doc, "%s.%s", place, a.Name)
		}
		for _, inner := range b.Blocks {
			walk(inner, place+"."+inner.Name)
		}
		for name, kind := range b.Kinds {
			walk(kind, place+"."+name)
		}
	}
	walk(runbooks.Language(all), "")
	require.Greater(t, len(seen), len(all.Names())+len(stock.Names())+20)
}
