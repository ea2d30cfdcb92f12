package cluster

import (
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// This file decides whether an earlier task may remove the reason for a refusal, so that the plan only warns.

const changesPackages = forecast.Opaque | forecast.Installs | forecast.Upgrades | forecast.NextRelease

// mayFixNetwork reports whether earlier tasks may change how their hosts resolve names, or reach each other.
// Any file may do so. The run checks again.
func mayFixNetwork(earlier forecast.Earlier) bool {
	const unrelated = forecast.Founds | forecast.Joins | forecast.Sources | forecast.Storages | forecast.Ceph
	return earlier.Some(func(c forecast.Change) bool {
		return c.Path().File != "" || !c.Does(unrelated)
	})
}
