package controller

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
)

type warningView struct {
	silent
	warnings []string
}

func (v *warningView) Warn(text string) { v.warnings = append(v.warnings, text) }

func TestARollbackWarnsOfRecordsThatItCannotFetch(t *testing.T) {
	view := &warningView{}
	state := t.TempDir()
	c := &Controller{
		View: view, Modules: module.NewRegistry(modules.All()...), Secrets: &secret.Redactor{}, Now: time.Now,
		StateDir: func() (string, error) { return state, nil },
	}
	s, err := c.prepare(t.Context(), Request{Runbook: "rollback", Files: []string{"../../../examples/three-nodes"}})
	require.NoError(t, err)
	s.net = deadNetwork{}
	require.NoError(t, s.inheritPolicies(t.Context()))
	require.Len(t, view.warnings, 1)
	require.Contains(t, view.warnings[0], "may lack the guest policies")
}
