package traits_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/stretchr/testify/require"
)

func TestAForeignModuleIsOpaqueAndKeepsItsIntent(t *testing.T) {
	m := module.Define(module.Spec{Name: "mine"}, module.Funcs[struct{}, struct{}]{})
	planned := traits.Planned("mine", traits.Of(m).Effects, module.Change{Intent: 7})
	require.Equal(t, 7, planned.Intent)
	effects, _ := traits.Unpack(&planned)
	require.Equal(t, traits.Opaque, effects)
}

func TestAModuleWithoutEffectsIsNotOpaque(t *testing.T) {
	effects, intent := traits.Unpack(new(traits.Planned("role", 0, module.Change{Intent: 7})))
	require.Zero(t, effects)
	require.Equal(t, 7, intent)
}

func TestARefReadsWholeArguments(t *testing.T) {
	ref := traits.Ref{In: `path|mount\.volume`, Form: traits.AbsolutePath}
	for argument, want := range map[string]bool{"path": true, "mount.volume": true, "paths": false, "a.path": false} {
		require.Equal(t, want, ref.MatchesArgument(argument), argument)
	}
	require.Equal(t, []string{"/srv"}, ref.Names("path=/srv,ro=1"))
	require.Equal(t, []string{"a,b"}, traits.Ref{}.Names("a,b"))
}
