package controller

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve"
)

// WithLabProxy gives pve.ProxyVariable a default in an environment, so that an imported site works on simulated nodes
// without the password of the real proxy. The last value of a variable counts.
func WithLabProxy(environ []string) []string {
	return slices.Concat([]string{pve.ProxyVariable + "=http://proxy.invalid:3128"}, environ)
}
