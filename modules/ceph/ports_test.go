package ceph

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestLabBehindTheFirewall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labOf(t, 3, nil)
		labDisks(tgt)
		write := func(rules string) {
			tgt.Must("pve1", `printf '[OPTIONS]\nenable: 1\n[RULES]\n`+rules+`\n' >/etc/pve/firewall/cluster.fw; sleep 11`)
		}
		write("")
		_, err := tgt.Plan(cephInit(), labBase)
		require.ErrorContains(t, err, "packets from pve1 to TCP port 3300 of 10.0.2.2 get no response")

		write("IN Ceph(ACCEPT) -source 10.0.2.0/24")
		_, err = tgt.Plan(cephInit(), `cluster_network = "10.0.1.0/24"`+labBase)
		require.ErrorContains(t, err, "packets from pve1 to TCP port 6800 of 10.0.1.2 get no response")
		require.NotEmpty(t, tgt.Converge(cephInit(), labBase))
	})
}
