package login

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWithRootAndSystemdNothingChangesUnlessTheHostsGuardIsArmed(t *testing.T) {
	for name, c := range map[string]struct {
		facts   facts
		changes bool
	}{
		"root and systemd": {facts{root: true, systemd: true}, false},
		"no systemd":       {facts{root: true}, true},
		"no root":          {facts{systemd: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			changed := false
			change := module.Change{Apply: func(context.Context, module.Target) error {
				changed = true
				return nil
			}}
			require.NoError(t, n.guard().protect(t.Context(), &change, &c.facts, wayBack{}, ""))
			n.On("guard start", testkit.Reply{Exit: 1, Stderr: "Failed to connect to bus"})
			err := change.Apply(t.Context(), n.target)
			assert.Equal(t, c.changes, changed)
			if c.changes {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, "Failed to connect to bus")
			}
		})
	}
}
