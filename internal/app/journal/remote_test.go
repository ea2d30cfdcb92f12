package journal_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestAnImportNeverReplacesANewerJournal(t *testing.T) {
	const id = "01ARZ3NDEKTSV4RRFFQ69G5FAV"
	store := &journal.Store{Dir: t.TempDir()}
	after := func(generation int, lines string) string {
		require.NoError(t, store.Import(journal.Meta{ID: id, Generation: generation, Remote: &journal.Remote{}}, []byte(lines), event.History{}))
		text, err := os.ReadFile(filepath.Join(store.Dir, "runs", id, "journal.jsonl"))
		require.NoError(t, err)
		return string(text)
	}
	require.Equal(t, "a\nb\n", after(2, "a\nb\n"))
	require.Equal(t, "a\nb\n", after(2, "a\n"))
	require.Equal(t, "a\nb\n", after(1, "a\nx\ny\n"))
	require.Equal(t, "c\n", after(3, "c\n"))
	require.ErrorContains(t, store.Import(journal.Meta{ID: "../x"}, nil, event.History{}), "invalid run id")
}
