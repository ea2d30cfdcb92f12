package ceph

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve"
)

// KeyTool is Proxmox's program that moves keys to the new cipher.
const KeyTool = "/usr/share/pve-manager/migrations/pve-cephx-rotate-service-keys"

// The health checks by which Ceph reports keys of the old cipher, once a monitor knows the new one. None is about availability.
var (
	// ServiceKeyChecks are errors. Rotating the cluster's own keys clears them.
	ServiceKeyChecks = []string{"AUTH_INSECURE_SERVICE_KEY_TYPE", "AUTH_INSECURE_SERVICE_TICKETS"}
	// ClientKeyChecks are warnings. They stay until every client has a new key and the old cipher is banned.
	ClientKeyChecks = []string{"AUTH_INSECURE_CLIENT_KEY_TYPE", "AUTH_INSECURE_KEYS_ALLOWED", "AUTH_INSECURE_KEYS_CREATABLE"}
	// LegacyKeyChecks are all of them. The last one expires a few hours after the rotation.
	LegacyKeyChecks = slices.Concat(ServiceKeyChecks, ClientKeyChecks, []string{"AUTH_INSECURE_ROTATING_SERVICE_KEY_TYPE"})
)

// Raised returns those of the checks that Ceph reports, muted or not.
func (s *Status) Raised(checks []string) []string {
	return slices.DeleteFunc(slices.Clone(checks), func(name string) bool { return s.Health.Checks[name].Severity == "" })
}

// newCipherSince is the first version of each release that knows the new cipher.
var newCipherSince = map[string]string{"squid": "19.2.6", "tentacle": "20.2.4"}

// HasNewCipher reports whether a version of Ceph knows the new cipher.
func HasNewCipher(version string) bool {
	since, ok := newCipherSince[ReleaseOf(version)]
	return pve.Major(version) > 20 || (ok && pve.CompareVersions(version, since) >= 0)
}
