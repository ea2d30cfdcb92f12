package cluster

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// inRecovery fits the check of a running cluster to a recovery, which may have to form that cluster first. What the old
// cluster has lived with, and what is due to its loss, only warns.
func (a preflightArgs) inRecovery(t module.Target) preflightArgs {
	if a.For != "running" || !depends.InRecovery(t) {
		return a
	}
	harmless := []string{checkCount, checkRTT, checkTime, checkStorages, checkSpace, checkBackups}
	a.Ignore = slices.Concat(a.Ignore, harmless, health.LocalChecks())
	for range depends.Declared[*nodeJoinArgs](t) {
		a.For = "forming"
	}
	return a
}
