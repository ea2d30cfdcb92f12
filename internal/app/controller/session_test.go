package controller

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestANewRunWarnsOfAnInvalidArchiveLimit(t *testing.T) {
	for text, warnings := range map[string]int{"2\n": 0, "": 1, "0\n": 1, "2 GB\n": 1} {
		state := t.TempDir()
		file := filepath.Join(state, "archive-limit")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		view := &warningView{}
		c := &Controller{View: view}

		run, err := c.createRun(&journal.Store{Dir: state, Now: time.Now}, journal.Meta{})

		require.NoError(t, err)
		require.NoError(t, run.Close())
		require.Len(t, view.warnings, warnings, text)
		for _, warning := range view.warnings {
			require.Contains(t, warning, file)
		}
	}
}

func TestOnlySchedulesAndTakeoversAreUnattended(t *testing.T) {
	isUnattended := func(r Request) bool {
		s := &session{c: &Controller{Now: time.Now}, doc: &runbooks.Document{}, req: r}
		var cfg engine.Config
		s.setEngineOptions(&cfg)
		return cfg.Unattended
	}
	require.True(t, isUnattended(Request{Schedule: "nightly"}))
	require.True(t, isUnattended(Request{Takeover: true}))
	require.False(t, isUnattended(Request{AutoApprove: true}))
}
