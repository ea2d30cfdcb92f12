package engine

import (
	"bytes"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestAMaskedUndoIsNotRun(t *testing.T) {
	undo := module.Undo{Command: transport.Command{Argv: []string{"passwd", secret.Masked}}}
	_, err := new(Engine).undoOn(t.Context(), nil, event.Pending{Undo: undo}, "a")
	require.ErrorIs(t, err, errMaskedUndo)
}

func TestASavedPlanKeepsANameThatEqualsASecret(t *testing.T) {
	change := module.Change{After: map[string]any{"source": "backup"}}
	p := &Plan{Format: PlanFormat, Runbook: "backup", Tasks: []TaskPlan{{Hosts: []HostPlan{{Changes: []module.Change{change}}}}}}
	var file bytes.Buffer
	require.NoError(t, p.Save(&file, secret.NewRedactor(secret.New("backup")).Redact))
	require.Contains(t, file.String(), `"runbook": "backup"`)
	require.Equal(t, 1, strings.Count(file.String(), "backup"))
}
