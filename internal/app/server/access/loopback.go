package access

import (
	"net/url"

	"github.com/pxrun/pxrun/internal/base/loopback"
)

// IsConfidential reports whether what is sent to an address is encrypted or stays on this machine.
func IsConfidential(address string) bool {
	u, err := url.Parse(address)
	return err == nil && u.Hostname() != "" && u.User == nil && (u.Scheme == "https" || u.Scheme == "http" && loopback.Is(u.Hostname()))
}
