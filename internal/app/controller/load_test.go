package controller

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
)

// silent is a View for tests that start no run.
type silent struct{ View }

func (silent) Problems(diag.List) error { return nil }
func (silent) Info(string)              {}
func (silent) Warn(string)              {}

func TestRollingUpgradeTakesGuestsAsAMapOrAList(t *testing.T) {
	for guests, valid := range map[string]bool{`["vm:900"]`: true, `{ "900" = "shutdown" }`: true, `["900"]`: false, `{ "900" = "vanish" }`: false, "900": false} {
		c := &Controller{View: silent{}, Modules: module.NewRegistry(modules.All()...), Secrets: &secret.Redactor{}, Now: time.Now}
		_, err := c.prepare(t.Context(), Request{Runbook: "rolling_upgrade", Files: []string{"../../../examples/three-nodes"}, Arguments: []string{"guests=" + guests}})
		require.Equal(t, valid, err == nil, "%s: %v", guests, err)
	}
}
