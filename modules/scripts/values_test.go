package scripts

import (
	"math"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func TestArgumentsOfScripts(t *testing.T) {
	pool := cty.Object(map[string]cty.Type{"name": cty.String, "tags": cty.List(cty.String)})
	wanted := cty.Object(map[string]cty.Type{"pool": cty.List(pool), "names": cty.List(cty.String), "env": cty.Map(cty.String), "password": cty.String})
	vm := cty.ObjectVal(map[string]cty.Value{"name": cty.StringVal("vm"), "tags": cty.EmptyTupleVal})
	for name, tt := range map[string]struct {
		given lua.Value
		want  cty.Value
	}{
		"an empty table for a list":   {map[string]lua.Value{"names": map[string]lua.Value{}}, cty.ObjectVal(map[string]cty.Value{"names": cty.EmptyTupleVal})},
		"an empty table for a map":    {map[string]lua.Value{"env": map[string]lua.Value{}}, cty.ObjectVal(map[string]cty.Value{"env": cty.EmptyObjectVal})},
		"one block":                   {map[string]lua.Value{"pool": map[string]lua.Value{"name": "vm", "tags": map[string]lua.Value{}}}, cty.ObjectVal(map[string]cty.Value{"pool": cty.TupleVal([]cty.Value{vm})})},
		"a list of blocks":            {map[string]lua.Value{"pool": []lua.Value{map[string]lua.Value{"name": "vm", "tags": map[string]lua.Value{}}}}, cty.ObjectVal(map[string]cty.Value{"pool": cty.TupleVal([]cty.Value{vm})})},
		"a secret stays one":          {map[string]lua.Value{"password": secret.New("x")}, cty.ObjectVal(map[string]cty.Value{"password": cty.StringVal("x").Mark(secret.Mark)})},
		"a host stands for its name":  {map[string]lua.Value{"names": []lua.Value{lua.HostValue(&lua.Remote{Info: lua.HostInfo{Name: "pve1"}})}}, cty.ObjectVal(map[string]cty.Value{"names": cty.TupleVal([]cty.Value{cty.StringVal("pve1")})})},
		"what nobody knows stays too": {map[string]lua.Value{"other": 1.5}, cty.ObjectVal(map[string]cty.Value{"other": cty.NumberFloatVal(1.5)})},
	} {
		got, err := Arguments(tt.given, wanted)
		require.NoError(t, err, name)
		require.True(t, tt.want.RawEquals(got), "%s: %#v", name, got)
	}
	for _, wrong := range []lua.Value{math.NaN(), math.Inf(1), &lua.Function{}} {
		_, err := Arguments(map[string]lua.Value{"names": []lua.Value{wrong}}, wanted)
		require.ErrorContains(t, err, "names: [1]: ")
	}
}
