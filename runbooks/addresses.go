package runbooks

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/pxrun/pxrun/internal/base/input"
)

// checkLink says what is wrong with the address of a corosync link, or "".
func checkLink(text string) (netip.Addr, string) {
	a, err := input.IP(text)
	switch {
	case err != nil:
		if _, err := input.Address(text); err != nil {
			return netip.Addr{}, sentence(err.Error())
		}
		return netip.Addr{}, fmt.Sprintf("%q is a host name. Corosync links need IP addresses, because a name resolution failure would take the cluster down.", text)
	case a.IsUnspecified(), a.IsMulticast():
		return netip.Addr{}, fmt.Sprintf("%s is not the address of a single host.", text)
	case a.IsLoopback():
		return netip.Addr{}, fmt.Sprintf("%s is a loopback address, which other nodes cannot reach.", text)
	case a.Zone() != "":
		return netip.Addr{}, fmt.Sprintf("%s includes a zone. Corosync needs an address without a zone.", text)
	}
	return a, ""
}

// canonicalAddress is the same for all spellings of an address.
func canonicalAddress(address string) string {
	if a, err := input.IP(address); err == nil {
		return a.Unmap().String()
	}
	return strings.ToLower(strings.TrimSuffix(address, "."))
}
