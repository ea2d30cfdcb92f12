package depends_test

import (
	"slices"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
)

func has(b *schema.Body, name string) bool {
	return b != nil && slices.ContainsFunc(slices.Concat(b.Fields(), b.Blocks()), func(f *schema.Field) bool {
		return f.Name == name || has(f.Body, name)
	})
}

func TestTheTableNamesWhatExists(t *testing.T) {
	all := modules.All()
	for name, arguments := range depends.Named() {
		i := slices.IndexFunc(all, func(m module.Module) bool { return m.Spec().Name == name })
		require.GreaterOrEqual(t, i, 0, name)
		for _, argument := range arguments {
			require.True(t, has(all[i].Args(), argument), "%s has no %s", name, argument)
		}
	}
}
