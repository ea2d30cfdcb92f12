package upgrade

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyEnterpriseRepositoriesBlameTheSubscription(t *testing.T) {
	const vendor, paid = "https://apt.vendor.example/agent", "https://enterprise.proxmox.com/debian/pve"
	require.NotContains(t, refuseUnauthorized("pve1", "upgrade", []string{vendor}).Error(), "subscription")
	both := refuseUnauthorized("pve1", "upgrade", []string{vendor, paid})
	require.Contains(t, both.Fix, `pve = "no-subscription"; and correct the credentials for `+vendor+" in")
}
