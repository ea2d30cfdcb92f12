package system_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestForbiddenSiteCodeIsNotRun(t *testing.T) {
	for _, row := range [][2]string{
		{"command", "run = CODE\nunless = CODE"},
		{"command", "run = CODE\nread_only = true"},
		{"script", "content = CODE\nonly_if = CODE"},
		{"wait_for", "command = CODE"},
	} {
		target, _ := local(t)
		trace := filepath.Join(t.TempDir(), "ran")
		m := get(t, row[0])
		args := testkit.Args(t, m, strings.ReplaceAll(row[1], "CODE", "\"touch "+trace+"\""))
		ctx := sitecode.Forbid(t.Context())
		changes, err := m.Plan(ctx, target, args)
		require.NoError(t, err)
		if len(changes) > 0 {
			require.NotEmpty(t, changes[0].Predicted, row)
		} else {
			_, err = m.Read(ctx, target, args)
			require.ErrorIs(t, err, sitecode.ErrSkipped, row)
		}
		require.NoFileExists(t, trace, row)
		require.Len(t, sitecode.Skipped(ctx), 1, row)
	}
}
