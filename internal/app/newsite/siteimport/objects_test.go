package siteimport

import (
	"errors"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/existing"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func writtenObjects(listings ...existing.Listing) (text string, notes []string) {
	file := hclwrite.NewEmptyFile()
	found := &Found{Nodes: make([]pve.NodeState, 3), Objects: listings}
	w := &writer{Found: found, cluster: "lab", book: file.Body(), tasks: map[string]int{}}
	w.objects(false)
	return string(hclwrite.Format(file.Bytes())), w.notes
}

func declared(name string, value cty.Value) object.Declared {
	return object.Declared{Name: name, Args: []object.Arg{{Name: "value", Value: value}}}
}

func TestObjectsBecomeTasks(t *testing.T) {
	a, b := cty.StringVal("a"), cty.StringVal("b")
	onNode := func(node string, zone cty.Value) existing.Listing {
		tasks := []object.Declared{declared("dns", cty.True), declared("zone", zone)}
		return existing.Listing{Module: "node", Node: node, PerHost: true, Tasks: tasks}
	}
	text, notes := writtenObjects(
		existing.Listing{Module: "user", Tasks: []object.Declared{
			declared("ann@pve", a), declared("ann.pve", a), declared("1st", a), {Name: "none", Notes: []string{"no task"}},
		}},
		existing.Listing{Module: "metrics", Node: "pve1", Err: errors.New("no such path")},
		onNode("pve1", a), onNode("pve2", b), onNode("pve3", a),
	)
	require.Equal(t, []string{"no task", "not imported: metrics, which could not be read on pve1: no such path"}, notes)
	require.Equal(t, `
task "user" "ann_pve" {
  value = "a"
}

task "user" "user_ann_pve" {
  value = "a"
}

task "user" "t_1st" {
  value = "a"
}

task "node" "dns" {
  hosts = cluster.lab.nodes
  value = true
}

task "node" "zone" {
  hosts = ["pve1", "pve3"]
  value = "a"
}

task "node" "node_zone" {
  hosts = ["pve2"]
  value = "b"
}
`, text)
}

func TestValuesAreReadBackAsTheyWere(t *testing.T) {
	for _, text := range []string{"${a}", "%{if a}", "$${a}", "%%{a}", "$$${a}", "$", "a$$", "{{ title }}", "\"\\\n\t\x01ü", "for", "null"} {
		value := cty.StringVal(text)
		for _, want := range []cty.Value{value, cty.ObjectVal(map[string]cty.Value{text: value})} {
			written, _ := writtenObjects(existing.Listing{Module: "user", Tasks: []object.Declared{declared("a", want)}})
			file, problems := hclsyntax.ParseConfig([]byte(written), "", hcl.InitialPos)
			require.Empty(t, problems, written)
			got, problems := file.Body.(*hclsyntax.Body).Blocks[0].Body.Attributes["value"].Expr.Value(nil)
			require.Empty(t, problems, written)
			require.True(t, want.RawEquals(got), "%#v became %#v in %s", want, got, written)
		}
	}
}
