package controller

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve"
)

// WithLabProxy adds a dummy HTTP proxy to an environment.
//
// `pxrun import` generates a site from a real cluster. If the URL of the cluster's HTTP proxy contains a password, the
// generated files read the URL from the environment variable pve.ProxyVariable. The dummy lets such a site load in the
// lab. It comes first, so that a value which the user has set overrides it.
func WithLabProxy(environ []string) []string {
	return slices.Concat([]string{pve.ProxyVariable + "=http://proxy.invalid:3128"}, environ)
}
