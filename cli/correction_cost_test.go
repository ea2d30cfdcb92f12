package cli

import (
	"testing"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestTheRefusalOfASiteDoesNotLoadItAgain(t *testing.T) {
	site, loads := t.TempDir(), 0
	counted := func([]string) siteNames {
		return siteNames{func() *runbooks.Document {
			loads++
			return nil
		}}
	}
	for _, args := range [][]string{{"validate", site}, {"plan", site}, {"apply", "-i", site}} {
		require.Empty(t, correctLine(args, counted).suggestions())
		require.Zero(t, loads, args)
	}
}
