package runbooks_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestForbiddenSecretCommandIsNotRun(t *testing.T) {
	const text = "secret \"s\" { command = \": >ran; echo hunter2\" }\nlocals { s = secret.s }\n"
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "site.hcl"), []byte(text), 0o600))
	ctx := sitecode.Forbid(t.Context())
	_, problems := runbooks.Load(ctx, []string{dir}, runbooks.Options{ResolveSecrets: true})
	require.False(t, problems.HasErrors(), problems)
	require.NoFileExists(t, filepath.Join(dir, "ran"))
	require.Len(t, sitecode.Skipped(ctx), 1)
}
