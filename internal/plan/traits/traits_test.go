package traits_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/stretchr/testify/require"
)

func TestAModuleWithoutTraitsIsOpaque(t *testing.T) {
	m := module.Define(module.Spec{Name: "mine"}, module.Funcs[struct{}, struct{}]{})
	require.Equal(t, traits.Opaque, traits.Of(m).Effects)
}

func TestARefReadsWholeArguments(t *testing.T) {
	ref := traits.Ref{In: `path|mount\.volume`, Form: traits.AbsolutePath}
	for argument, want := range map[string]bool{"path": true, "mount.volume": true, "paths": false, "a.path": false} {
		require.Equal(t, want, ref.MatchesArgument(argument), argument)
	}
	require.Equal(t, []string{"/srv"}, ref.Names("path=/srv,ro=1"))
	require.Equal(t, []string{"a,b"}, traits.Ref{}.Names("a,b"))
}
