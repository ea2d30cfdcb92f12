package summary

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/stretchr/testify/require"
)

// A process that is killed during the downgrade records no versions for it.
func TestARolledBackNodeHasNoInstallation(t *testing.T) {
	var log packageLog
	log.add(event.Event{Host: "pve3", Body: rollbacks.Installing{}})
	log.add(event.Event{Host: "pve3", Body: module.Version{Package: managerPackage, Before: "9.2.15", After: "9.2.17"}})
	log.add(event.Event{Host: "pve3", Body: rollbacks.Restoring{}})

	require.Len(t, log.installations(nodestate.Nodes{{Name: "pve3", State: nodestate.Upgraded}}), 1)
	require.Empty(t, log.installations(nodestate.Nodes{{Name: "pve3", State: nodestate.RolledBack}}))
}
