package records

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestKeepersShareATextOnlyIfItHasAllTheyNeed(t *testing.T) {
	run, err := (&journal.Store{Dir: t.TempDir()}).Create(journal.Meta{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, run.Close()) })
	note := func(text string) int64 {
		require.NoError(t, run.Handle(t.Context(), event.Event{Body: event.Note{Text: text}}))
		return run.Size()
	}
	m := &Mirror{cfg: Config{Run: run}, header: header{Revision: 1}}
	text := func(k keeper, size int64) string { return m.update(&k, size).command.Argv[2] }

	one := note("first")
	shared := m.update(&keeper{}, one)
	two := note("second")
	require.Equal(t, shared, m.update(&keeper{}, one))
	require.Contains(t, text(keeper{}, two), "second")
	note("third")
	require.Contains(t, text(keeper{}, always), "third")
	m.header.Revision++
	require.Contains(t, text(keeper{}, two), `"revision":2`)
	require.NotContains(t, text(keeper{size: one}, two), "first")
	require.Contains(t, text(keeper{}, two), "first")
}
