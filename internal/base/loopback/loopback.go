// Package loopback recognizes the addresses of this machine. It never asks DNS.
package loopback

import (
	"net/netip"
	"strings"
)

// Is reports whether a host, given without a port, means this machine.
func Is(host string) bool {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.IsLoopback()
	}
	return strings.HasSuffix("."+strings.ToLower(host), ".localhost")
}
