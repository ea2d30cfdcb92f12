package access

import (
	"net/netip"
	"net/url"
	"strings"
)

// IsLoopback reports whether a host, given without a port, means this machine. It never asks DNS.
func IsLoopback(host string) bool {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.IsLoopback()
	}
	return strings.HasSuffix("."+lowerASCII(host), ".localhost")
}

// IsConfidential reports whether what is sent to an address is encrypted or stays on this machine.
func IsConfidential(address string) bool {
	u, err := url.Parse(address)
	return err == nil && u.Hostname() != "" && u.User == nil && (u.Scheme == "https" || u.Scheme == "http" && IsLoopback(u.Hostname()))
}
