package runbooks

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestTheArgumentsOfAModuleAreInspectedOnce(t *testing.T) {
	type args struct {
		Comment string `hcl:"comment,optional"`
		ID      string `hcl:"id,optional" pve:"poolid,key"`
	}
	m := module.Define(module.Spec{Name: "pool"}, module.Funcs[args, struct{}]{})
	require.LessOrEqual(t, testing.AllocsPerRun(1, func() { nameArgument(m) }), 1.0)
	require.Equal(t, "id", nameArgument(m))
}
