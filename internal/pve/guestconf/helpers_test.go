package guestconf_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hcldec"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

var bodies = map[guest.Kind]*schema.Body{guest.VM: schema.For[guestconf.VM](), guest.CT: schema.For[guestconf.Container]()}

// decode reads the body of a task, in which "|" is a line end and password is a secret.
func decode(kind guest.Kind, source string) (guestconf.Want, error) {
	file, diags := hclsyntax.ParseConfig([]byte(strings.ReplaceAll(source, "|", "\n")+"\n"), "task.hcl", hcl.InitialPos)
	if diags.HasErrors() {
		return guestconf.Want{}, diags
	}
	scope := &hcl.EvalContext{Variables: map[string]cty.Value{"password": cty.StringVal("sésame").Mark(secret.Mark)}}
	scope.Functions = map[string]function.Function{"hide": function.New(&function.Spec{
		Params: []function.Parameter{{Type: cty.String}}, Type: function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) { return args[0].Mark(secret.Mark), nil },
	})}
	value, diags := hcldec.Decode(file.Body, bodies[kind].Spec(), scope)
	if diags.HasErrors() {
		return guestconf.Want{}, diags
	}
	args := bodies[kind].New()
	if errs := bodies[kind].Decode(value, args); len(errs) > 0 {
		return guestconf.Want{}, errors.New(errs[0].Error())
	}
	return args.(interface {
		Want() (guestconf.Want, error)
	}).Want()
}

func wanted(t require.TestingT, kind guest.Kind, source string) guestconf.Want {
	want, err := decode(kind, source)
	require.NoError(t, err, source)
	return want
}

// calls is what an edit sends, on one line.
func calls(e guestconf.Edit) string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(e.Set)) {
		all = append(all, key+": "+e.Set[key])
	}
	for _, key := range e.Delete {
		all = append(all, "delete "+key)
	}
	for key := range e.Secrets {
		all = append(all, "secret "+key)
	}
	for key, value := range e.Then {
		all = append(all, "then "+key+": "+value)
	}
	for _, r := range e.Resize {
		all = append(all, fmt.Sprintf("resize %s %s", r.Disk, r.Size))
	}
	for _, v := range e.Destroy {
		all = append(all, "destroy "+v.ID)
	}
	return strings.Join(all, "|")
}

// imported writes the task of a config, and requires that its plan is empty.
func imported(t require.TestingT, have guestconf.Config, env guestconf.Env) (source string, leftOut []string) {
	args, leftOut := guestconf.Declare(have)
	file := hclwrite.NewEmptyFile()
	object.Write(file.Body(), args)
	source = string(hclwrite.Format(file.Bytes()))
	edit, refusals := guestconf.Compare(have, wanted(t, have.Kind, source), env)
	require.Empty(t, refusals, source)
	require.Empty(t, calls(edit), source)
	require.True(t, edit.Empty(), source)
	return source, leftOut
}
