package cluster

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// inRecovery fits the check of a running cluster to a recovery, which may have to form that cluster first. What the old
// cluster has lived with, and what is due to its loss, only warns: those are the harmless checks.
func (a preflightArgs) inRecovery(t module.Target) (fitted preflightArgs, harmless []string) {
	if a.For != "running" || !depends.InRecovery(t) {
		return a, nil
	}
	harmless = []string{checkCount, checkRTT, checkTime, checkStorages, checkSpace, checkBackups}
	for range depends.Declared[*nodeJoinArgs](t) {
		a.For = "forming"
	}
	return a, slices.Concat(harmless, health.LocalChecks())
}
