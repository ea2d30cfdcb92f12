package cluster

import (
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// This file decides whether an earlier task may remove the reason for a refusal, so that the plan only warns.

const changesPackages = forecast.Opaque | forecast.Installs | forecast.Upgrades | forecast.NextRelease

// networkFiles matches the files that decide on names, routes, packet filters and SSH.
var networkFiles = lazy.Compile(`host|resolv|nsswitch|gai\.conf|network|ssh|firewall|tables|sysctl|^/proc/`)

// mayFixNetwork reports whether earlier tasks may change how their hosts resolve names, or reach each other.
func mayFixNetwork(earlier forecast.Earlier) bool {
	const unrelated = forecast.Founds | forecast.Joins | forecast.Sources | forecast.Storages | forecast.Ceph
	return earlier.Some(func(c forecast.Change) bool {
		if file := c.Path().File; file != "" && !c.Does(forecast.Opaque|forecast.Rewires|forecast.Filters) {
			return networkFiles.MatchString(file)
		}
		return !c.Does(unrelated)
	})
}
