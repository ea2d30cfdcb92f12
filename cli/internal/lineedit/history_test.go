package lineedit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestHistoryOfThePromptIsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state", "repl_history")
	redact := secret.NewRedactor(secret.New("correct-horse")).Redact
	h, err := openHistory(path, redact)
	require.NoError(t, err)
	for _, line := range []string{"one", "", "two", "two", "x = 'correct-horse'"} {
		h.Add(line)
	}
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	h, err = openHistory(path, redact)
	require.NoError(t, err)
	require.Equal(t, 3, h.Len())
	require.NotContains(t, h.At(0), "correct-horse")
	require.Equal(t, "two", h.At(1))
	require.NoError(t, os.WriteFile(path, []byte(strings.Repeat("a\n", 5*historyLength)), 0o600))
	h, err = openHistory(path, redact)
	require.NoError(t, err)
	require.Equal(t, historyLength, h.Len())
}
