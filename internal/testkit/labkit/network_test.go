package labkit_test

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/hardware"
)

// edited is a script that applies the installer's configuration with an edit.
func edited(sed string) string {
	return "i=/etc/network/interfaces; [ -f /root/i ] || cp $i /root/i; sed '" + sed + "' /root/i >$i; ifreload -a"
}

func TestWrongPortsCutSSHAndCorosync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		site := labkit.New(t, 3, nil)
		site.Form()
		dialer, host := labkit.SSH(t, site.Lab), site.All[0]
		host.SSH.User = "root"
		open, err := dialer.Dial(t.Context(), host)
		require.NoError(t, err)
		defer open.Close()

		out := site.Must("pve1", edited("s/ports nic0/ports eno9/")+" 2>&1; echo $?; ifreload -a -s")
		require.Contains(t, out, "error: vmbr0: bridge port eno9 does not exist\n1")
		_, err = dialer.Dial(t.Context(), host)
		require.ErrorContains(t, err, "no route")
		answered := make(chan error, 1)
		go func() {
			_, err := open.Run(t.Context(), transport.Command{Argv: []string{"true"}})
			answered <- err
		}()
		require.NoError(t, site.Sleep(t.Context(), 5*time.Second))
		require.Empty(t, answered, "an open connection hangs")
		site.Must("pve1", edited(""))
		require.NoError(t, <-answered)

		const links = "; corosync-cfgtool -n | grep -c ' connected' || true"
		swapped := edited("s/ports nic1/ports nicX/; s/ports nic2/ports nic1/; s/nicX/nic2/")
		require.Contains(t, site.Must("pve1", "sleep 3; "+swapped+links), "4", "knet has not noticed yet")
		require.Contains(t, site.Must("pve1", "sleep 3"+links), "0")
		site.Must("pve1", "sleep 10; ! corosync-quorumtool -s")
		site.Must("pve1", edited("s/192.0.2.11/192.0.2.99/")+"; sleep 10; corosync-quorumtool -s")
		site.Must("pve2", "ping -c 1 192.0.2.99 && ! ping -c 1 -W 1 192.0.2.11")
		_, err = dialer.Dial(t.Context(), host)
		require.ErrorContains(t, err, "no route")
	})
}

func TestBondsAndVLANsLeadToTheirNetworks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		trunk := map[int][]netip.Prefix{0: {netip.MustParsePrefix("192.0.2.0/24")}, 20: {netip.MustParsePrefix("10.0.1.0/24")}}
		site := labkit.New(t, 2, func(s *lab.Spec) {
			s.Hosts[0].Links = nil
			s.Hosts[0].NICs = []hardware.NIC{{Name: "eno1", Networks: trunk}, {Name: "eno2", Networks: trunk}}
			s.Hosts[0].Guests = []guest.Spec{{ID: 100, Running: true}}
		})
		bonded := func(tag string) string {
			return edited(`s/ports eno1/ports bond0/; s|^source.*|iface bond0\n bond-slaves eno1 eno2\n bond-mode 802.3ad\n` +
				`auto bond0.` + tag + `\niface bond0.` + tag + `\n address 10.0.1.1/24|`)
		}
		const ping = "ping -c 1 -W 1 10.0.1.2"
		site.Must("pve1", bonded("21")+" && ! "+ping)
		site.Must("pve1", bonded("20")+" && ifquery -c -a && ! test -e /sys/class/net/bond0.21 && "+ping)
		require.Contains(t, site.Must("pve1", "cat /proc/net/bonding/bond0"), "Slave Interface: eno2")
		require.Contains(t, site.Must("pve1", "ip -j -d link show bond0.20"), `"info_kind":"vlan","info_data":{"id":20`)
		require.Contains(t, site.Must("pve1", "ip -br link show master vmbr0"), "tap100i0")

		site.Fault(lab.Fault{Kind: "bond-member", Target: "pve1", Value: "eno1"})
		site.Must("pve1", ping)
		site.Fault(lab.Fault{Kind: "nic-miscabled", Target: "pve1", Value: "eno2"})
		site.Must("pve1", "! "+ping)

		site.Must("pve1", edited("s/vmbr0/vmbr7/")+" && "+bonded("20"))
		require.NotContains(t, site.Must("pve1", "ip -br link show master vmbr0"), "tap100i0", "its bridge was gone")

		site.Must("pve1", "cp /root/i /etc/network/interfaces.new")
		site.Lab.Machine("pve1").Reboot()
		require.NoError(t, site.Sleep(t.Context(), 3*time.Minute))
		site.Must("pve1", "! ip link show bond0 && ! test -e /proc/net/bonding/bond0 && ip link show eno1 | grep 'master vmbr0'")
	})
}
