package siteimport

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyWhatIsLeftOutIsNamed(t *testing.T) {
	w := &writer{Found: &Found{}}
	w.restOfSections("ha/resources.cfg", []byte("vm: 100\n\tauto-rebalance 0\n"))
	w.restOfFiles("/etc/pve/priv/wg-keys.cfg\n/etc/pve/sdn/prefix-lists.cfg\n/etc/pve/sdn/route-maps.cfg\n")
	require.Equal(t, []string{
		"not imported: SDN (in /etc/pve: sdn/prefix-lists.cfg, sdn/route-maps.cfg)",
		"not imported: private keys of WireGuard fabrics (in /etc/pve: priv/wg-keys.cfg)",
	}, w.notes)
}
