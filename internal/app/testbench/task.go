package testbench

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/zclconf/go-cty/cty"
)

// testRunbook is the runbook that is made of a single task.
const testRunbook = "task_of_a_test"

// Task writes a runbook with one task, and applies or plans it.
func (l *testLab) Task(ctx context.Context, t luatest.Task) (luatest.Outcome, error) {
	text, err := taskFile(l.doc, t, l.bench.place)
	if err != nil {
		return luatest.Outcome{}, err
	}
	l.tasks++
	file := filepath.Join(l.dir, fmt.Sprintf("task%d.hcl", l.tasks))
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return luatest.Outcome{}, err
	}
	words := []string{"apply", "--auto-approve", testRunbook, file}
	if t.Plan {
		words = []string{"plan", "--detailed-exitcode", testRunbook, file}
	}
	return l.Command(ctx, words)
}

// taskFile writes the runbook of a task. Without hosts it is for the cluster of the site, or for all hosts where there is none.
// Paths of local files are made whole by place.
func taskFile(doc *runbooks.Document, t luatest.Task, place func(string) string) ([]byte, error) {
	if !hclsyntax.ValidIdentifier(strings.Replace(t.Module, ".", "_", 1)) { // a library's name may precede it
		return nil, fmt.Errorf("invalid module name %q", t.Module)
	}
	site, file := doc.Site, hclwrite.NewEmptyFile()
	book := file.Body().AppendNewBlock("runbook", []string{testRunbook}).Body()
	if len(site.Clusters) == 1 {
		book.SetAttributeRaw("cluster", hclwrite.TokensForIdentifier("cluster."+site.Clusters[0].Name))
	}
	hosts := t.Hosts
	if len(hosts) == 0 && len(site.Clusters) == 0 {
		for _, h := range site.Hosts {
			hosts = append(hosts, h.Name)
		}
	}
	task := book.AppendNewBlock("task", []string{t.Module, "it"}).Body()
	if len(hosts) > 0 {
		names := make([]cty.Value, len(hosts))
		for i, name := range hosts {
			if _, ok := site.Host(name); !ok {
				return nil, fmt.Errorf("the site has no host %q", name)
			}
			names[i] = cty.StringVal(name)
		}
		if _, isModule := doc.Modules.Get(t.Module); isModule || len(t.Hosts) > 0 {
			task.SetAttributeValue("hosts", cty.TupleVal(names))
		} else { // a runbook takes its hosts from the one that uses it
			book.SetAttributeValue("hosts", cty.TupleVal(names))
		}
	}
	w := taskWriter{place}
	var args *schema.Body
	if m, ok := doc.Modules.Get(t.Module); ok {
		args = m.Args()
	}
	if err := w.body(task, args, t.Args); err != nil {
		return nil, err
	}
	return file.Bytes(), nil
}

// taskWriter writes tables of Lua as arguments. What is wrong with them the language tells.
type taskWriter struct{ place func(string) string }

func (w taskWriter) body(to *hclwrite.Body, args *schema.Body, values map[string]lua.Value) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !hclsyntax.ValidIdentifier(name) {
			return fmt.Errorf("invalid argument name %q", name)
		}
		var field *schema.Field
		if args != nil {
			field, _ = args.Field(name)
		}
		if field != nil && field.Block {
			if err := w.blocks(to, field, values[name]); err != nil {
				return err
			}
			continue
		}
		v, err := w.value(field, values[name])
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		to.SetAttributeValue(name, v)
	}
	return nil
}

// blocks writes a table as a block, a list of tables as one for each. Labels are among its values.
func (w taskWriter) blocks(to *hclwrite.Body, field *schema.Field, v lua.Value) error {
	items, ok := v.([]lua.Value)
	if !ok {
		items = []lua.Value{v}
	}
	for _, item := range items {
		values, ok := item.(map[string]lua.Value)
		if !ok {
			return fmt.Errorf("%s must be a table, or a list of tables", field.Name)
		}
		values = maps.Clone(values)
		var labels []string
		for _, f := range field.Body.Fields() {
			if label, ok := values[f.Name].(string); ok && f.Label {
				labels = append(labels, label)
				delete(values, f.Name)
			}
		}
		if err := w.body(to.AppendNewBlock(field.Name, labels).Body(), field.Body, values); err != nil {
			return fmt.Errorf("%s: %w", field.Name, err)
		}
	}
	return nil
}

func (w taskWriter) value(field *schema.Field, v lua.Value) (cty.Value, error) {
	switch v := v.(type) {
	case bool:
		return cty.BoolVal(v), nil
	case float64:
		return cty.NumberFloatVal(v), nil
	case string:
		if field != nil && field.LocalPath() {
			v = w.place(v)
		}
		return cty.StringVal(v), nil
	case []lua.Value:
		items := make([]cty.Value, len(v))
		for i := range v {
			item, err := w.value(nil, v[i])
			if err != nil {
				return cty.NilVal, err
			}
			items[i] = item
		}
		return cty.TupleVal(items), nil
	case map[string]lua.Value:
		if len(v) == 0 && field != nil && field.Body == nil && !strings.HasPrefix(field.Type, "map") {
			return cty.EmptyTupleVal, nil // Lua writes both as {}
		}
		items := map[string]cty.Value{}
		for name := range v {
			item, err := w.value(nil, v[name])
			if err != nil {
				return cty.NilVal, fmt.Errorf("%s: %w", name, err)
			}
			items[name] = item
		}
		return cty.ObjectVal(items), nil
	}
	return cty.NilVal, fmt.Errorf("%s cannot be used as a task argument", luatest.Word(v))
}
