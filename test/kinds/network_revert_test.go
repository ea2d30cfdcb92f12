package kinds_test

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/testkit/netdraw"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/stretchr/testify/require"
)

var networkDraws = flag.Uint64("network-draws", 16, "how many wrong network changes are drawn")

// newWiredSite has nodes with four spare NICs, and a router. Its switches carry packets of a size.
func newWiredSite(t *testing.T, nodes, switches int) *site {
	t.Helper()
	return newSiteWith(t, 0, nodes, func(spec *lab.Spec, _ *lab.Formed) {
		spec.MTU = switches
		for i := range nodes {
			spec.Hosts[i].MTU = 1500
			spec.Hosts[i].NICs = []hardware.NIC{{Name: "eno1"}, {Name: "eno2"}, {Name: "eno3"}, {Name: "eno4"}}
		}
	}, lab.HostSpec{Name: "router", Address: "192.0.2.1"})
}

func (s *site) network(want int, verb, blocks string, flags ...string) string {
	s.t.Helper()
	s.declare("task \"network\" \"n\" {\nrevert_after = \"20s\"\n" + blocks + "\n}")
	if verb == "apply" {
		flags = append(flags, "--auto-approve")
	}
	return s.expect(want, append([]string{verb, "site", "-i", s.dir}, flags...)...)
}

func (s *site) kernel() []string {
	s.t.Helper()
	s.shell("{ " + netdraw.Read + "; } >/root/kernel")
	out, err := s.lab.Machine("pve1").FS.ReadFile("/root/kernel")
	require.NoError(s.t, err)
	facts, err := netdraw.Facts(string(out))
	require.NoError(s.t, err)
	return facts
}

func TestAfterARevertTheKernelIsAsItWas(t *testing.T) {
	node := netdraw.Node{NICs: []string{"nic0", "eno1", "eno2", "eno3", "eno4"}, Address: "192.0.2.11", Gateway: "192.0.2.1", Layers: true}
	for seed := range *networkDraws {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s, c := newWiredSite(t, 1, 9000), node.Draw(seed)
				defer s.close()
				t.Log(c.File, c.ByHand, c.Blocks)
				s.shell("cat >/etc/network/interfaces <<E\n" + c.File + "E\nifreload -a\n" + c.ByHand)
				before := s.kernel()
				require.Contains(t, s.network(engine.ExitFailed, "apply", c.Blocks), "the previous state")
				require.Equal(t, before, s.kernel())
			})
		})
	}
}

const strayAddress = `interface "eno1" { address = "10.9.0.1/24" }` + "\n" + `bridge "vmbr0" { ports = ["eno2"] }`

func TestWhatARevertLeavesIsNamedUntilItIsGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newWiredSite(t, 1, 1500)
		defer s.close()
		s.shell(`printf '#!/bin/sh\n[ "$1 $2" != "addr del" ] && exec /usr/sbin/ip "$@"\n' >/usr/local/sbin/ip; chmod 755 /usr/local/sbin/ip`)
		const left = "eno1 still has the address 10.9.0.1/24"
		out := s.network(engine.ExitFailed, "apply", strayAddress)
		require.Contains(t, out, "The revert could not be verified: pve1: "+left)
		require.NotContains(t, out, "was reverted to the previous state")
		require.Contains(t, s.network(0, "plan", strayAddress), left)
		s.shell("/usr/sbin/ip addr del 10.9.0.1/24 dev eno1")
		require.NotContains(t, s.network(0, "plan", strayAddress), "reverted")
	})
}

func TestAGuestThatStartsDuringARevertedChangeIsNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newWiredSite(t, 1, 1500)
		defer s.close()
		s.shell(`qm set 100 --net0 virtio,bridge=vmbr0; qm set 101 --net0 virtio,bridge=vmbr0; qm start 100
			systemd-run -q sh -c 'until grep -q 10.9.0.1 /etc/network/interfaces; do sleep 1; done; sleep 3; qm start 101'`)
		out := s.network(engine.ExitFailed, "apply", strayAddress)
		require.Contains(t, out, "guest 101 started during the failed change")
		require.NotContains(t, out, "guest 100 started")
	})
}

func TestASlowReloadDoesNotHoldTheRevertUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newWiredSite(t, 3, 1500)
		defer s.close()
		s.shell(`qm start 100; ha-manager add vm:100; sleep 40
			printf '#!/bin/sh\ngrep -q 10.9.0.1 /etc/network/interfaces || sleep 55\nexec /usr/sbin/ifreload "$@"\n' >/usr/local/sbin/ifreload
			chmod 755 /usr/local/sbin/ifreload`)
		boot, before := s.lab.Machine("pve1").BootID(), s.kernel()
		require.Contains(t, s.network(engine.ExitFailed, "apply", strayAddress, "--limit", "pve1"),
			"the previous state")
		require.Equal(t, boot, s.lab.Machine("pve1").BootID(), "the node was fenced")
		require.Equal(t, before, s.kernel())
	})
}

func TestALargerMTUIsProvedBetweenTheNodes(t *testing.T) {
	const jumbo = "interface \"nic0\" { mtu = 9000 }\nbridge \"vmbr0\" { mtu = 9000 }\n"
	for _, firewall := range []bool{false, true} {
		for _, switches := range []int{9000, 1500} {
			t.Run(fmt.Sprint("firewall ", firewall, ", switches ", switches), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					s := newWiredSite(t, 3, switches)
					defer s.close()
					if firewall {
						_, err := s.lab.AddFault(lab.Fault{Kind: "firewall"})
						require.NoError(t, err)
					}
					if switches == 9000 {
						out := s.network(0, "apply", jumbo)
						require.NotContains(t, out, "pve2: MTU 9000 of vmbr0 was not verified")
						require.NotContains(t, s.network(0, "apply", strings.ReplaceAll(jumbo, "9000", "1500")), "not verified")
						return
					}
					out := s.network(engine.ExitPartly, "apply", jumbo)
					require.Contains(t, out, "the previous state: packets of 9000 bytes do not get from 192.0.2.12 to 192.0.2.11")
					for _, node := range []string{"pve2", "pve3"} {
						s.shellOn(node, "ip link >/root/links; ! grep 9000 /root/links")
					}
					s.network(0, "apply", jumbo+`allow = ["mtu:vmbr0"]`)
				})
			})
		}
	}
}

func TestANeighbourProvesTheMTUOfASingleNode(t *testing.T) {
	const jumbo = "interface \"nic0\" { mtu = 9000 }\nbridge \"vmbr0\" { mtu = 9000 }\n"
	for _, size := range []int{9000, 1500} {
		synctest.Test(t, func(t *testing.T) {
			s := newWiredSite(t, 1, size)
			defer s.close()
			require.Contains(t, s.network(0, "plan", jumbo), "MTU 9000 of vmbr0 cannot be tested")
			out := s.network(0, "apply", jumbo)
			require.Equal(t, size == 1500, strings.Contains(out, "MTU 9000 of vmbr0 was not verified"), out)
		})
	}
}

func TestGuestsWithATagAreNamedBeforeTheyLoseTheirUplink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newWiredSite(t, 1, 1500)
		defer s.close()
		ports := func(list string) string { return `bridge "vmbr1" { ports = [` + list + "] }\n" }
		s.network(0, "apply", ports(`"eno1"`))
		s.shell("qm set 100 --net0 virtio,bridge=vmbr1,tag=10; qm set 101 --net0 virtio,bridge=vmbr1; qm start 100; qm start 101")
		for _, blocks := range []string{
			ports(`"eno2"`),
			ports(`"bond0"`) + "bond \"bond0\" {\nmembers = [\"eno1\", \"eno2\"]\nmode = \"lacp\"\n}",
			`bridge "vmbr2" { ports = ["eno1.10"] }`,
		} {
			require.Regexp(t, `uplink eno1.10 of vmbr1v10 .* running guests use it: 100\n`, s.network(engine.ExitRefused, "plan", blocks))
		}
		s.network(0, "apply", ports(`"eno1", "eno3"`))
		require.Contains(t, s.network(0, "apply", ports(`"eno2"`)+`allow = ["guests:vmbr1"]`), "running guests use it: 100")
		s.shell("ip link show master vmbr1v10 | grep eno1.10")

		s.network(0, "apply", ports(`"eno1"`))
		s.shell("qm stop 100")
		require.Contains(t, s.network(0, "plan", ports(`"eno2"`)), "run `ip link del eno1.10`")

		s.network(0, "apply", "bridge \"vmbr2\" {\nports = [\"eno4\"]\nvlan_aware = true\n}")
		s.shell("qm set 100 --net0 virtio,bridge=vmbr2,tag=10; qm start 100")
		out := s.network(engine.ExitRefused, "plan", `interface "eno4" { options = { bridge-access = 9 } }`)
		require.Contains(t, out, "vmbr2 would no longer carry the VLAN 2; running guests use it: 100")
	})
}

func TestALinkedInterfacesFileStaysALink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newWiredSite(t, 1, 1500)
		defer s.close()
		s.shell("cd /etc/network; mv interfaces /root/net; ln -s ../../root/net interfaces; chmod 640 /root/net; chgrp 4 /root/net")
		const same = `test -L /etc/network/interfaces; test "$(stat -c '%a %g' /root/net)" = "640 4"; `
		s.network(0, "apply", `bridge "vmbr1" {}`)
		s.shell(same + "grep vmbr1 /root/net")
		s.network(engine.ExitFailed, "apply", strayAddress)
		s.shell(same + "! grep 10.9.0.1 /root/net")
	})
}
