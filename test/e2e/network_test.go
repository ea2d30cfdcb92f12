//go:build e2e

package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/internal/testkit/netdraw"
	"github.com/stretchr/testify/require"
)

var networkDraws = flag.Uint64("network-draws", 3, "how many wrong network changes are drawn")

// ifupdown2 is Debian's package. Installed on this machine, it would take over its network.
var ifupdown2 = sync.OnceValues(func() ([]byte, error) {
	download := exec.Command("apt-get", "-o", "APT::Sandbox::User=root", "download", "ifupdown2")
	download.Dir = land.dir
	if out, err := download.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	debs, _ := filepath.Glob(land.dir + "/ifupdown2*.deb")
	return os.ReadFile(strings.Join(debs, " "))
})

// configure gives a host ifupdown2, with Proxmox's policy for the MAC addresses of bridges, and brings a file up.
func (h *host) configure(interfaces string) {
	h.t.Helper()
	deb, err := ifupdown2()
	require.NoError(h.t, err)
	h.write("/tmp/ifupdown2.deb", string(deb))
	h.sh(`rm -rf /etc/network && mkdir -p /run/network && dpkg-deb --fsys-tarfile /tmp/ifupdown2.deb | tar -x --keep-directory-symlink -C /
		chmod +x /usr/share/ifupdown2/__main__.py; mkdir -p /etc/network/ifupdown2/policy.d`)
	h.write("/etc/network/ifupdown2/policy.d/mac.json", `{"bridge": {"module_globals": {"bridge_set_static_mac_from_port": "yes"}}}`)
	h.write("/etc/network/interfaces", interfaces)
	// ifupdown2 sets an MTU in /sys. This folder has only the host's own devices.
	h.sh(`n=/sys/devices/virtual/net; mkdir /run/sysfs; mount -t sysfs sysfs /run/sysfs; mount --bind /run/sysfs${n#/sys} $n; umount /run/sysfs`)
	// It treats a NIC named eth0 as a management port, which the installer's nic0 is not.
	h.sh(`for n in $(ls /sys/class/net | grep eth); do ip addr flush $n; ip link set $n down name nic${n#eth}; done; ifup -a`)
}

// installed is a file as the installer writes it.
func (h *host) installed() string {
	return "auto lo\niface lo inet loopback\n\niface nic0 inet manual\n\niface nic1 inet manual\n\n" +
		"auto vmbr0\niface vmbr0 inet static\n\taddress " + h.address + "/24\n\tbridge-ports nic0\n\tbridge-stp off\n\tbridge-fd 0\n"
}

func (h *host) kernel() []string {
	h.t.Helper()
	facts, err := netdraw.Facts(h.sh(netdraw.Read))
	require.NoError(h.t, err)
	return facts
}

func (h *host) awaitGuard(state string, p *process) {
	h.t.Helper()
	require.Eventually(h.t, func() bool {
		out, _ := os.ReadFile(h.path("/var/lib/pxrun/trial/open/state"))
		if len(out) == 0 {
			out, _ = os.ReadFile(h.path("/var/lib/pxrun/trial/last/state"))
		}
		return string(out) == state+"\n"
	}, time.Minute, 200*time.Millisecond, "%s%s", &p.stdout, &p.stderr)
}

func networkTask(blocks string) string {
	return "task \"network\" \"n\" {\nrevert_after = \"20s\"\n" + blocks + "\n}"
}

func TestAfterARevertTheKernelIsAsItWas(t *testing.T) {
	t.Parallel()
	for seed := range *networkDraws {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			h, a := newNode(t, map[string]string{}, front, newNetwork(t), newNetwork(t), newNetwork(t), newNetwork(t))
			c := netdraw.Node{NICs: strings.Fields("nic0 nic1 nic2 nic3 nic4"), Address: h.address, Gateway: controllerAddress.String()}.Draw(seed)
			t.Log(c.File, c.ByHand, c.Blocks)
			h.configure(c.File)
			h.sh("set -e\n" + c.ByHand)
			before := h.kernel()
			a.nodeSite(h, networkTask(c.Blocks))
			a.pxrun("apply", "site.hcl", "--auto-approve").exits(1).says("was reverted to the previous state")
			require.Equal(t, before, h.kernel())
		})
	}
}

func TestTheGuardRestoresTheKernelWithoutPxrunAndLeavesOthersTheirs(t *testing.T) {
	t.Parallel()
	h, a := newNode(t, map[string]string{}, front, newNetwork(t), newNetwork(t))
	h.configure(h.installed())
	h.sh(`set -e; cd /etc/network; mv interfaces /root/net; ln -s /root/net interfaces; chmod 640 /root/net
		ip link set nic2 up; ip addr add 10.7.0.1 peer 10.7.0.2 dev nic2
		ip addr add 10.8.0.1/24 brd + dev vmbr0 label vmbr0:1; ip addr add 10.8.0.2/24 dev vmbr0; ip addr add 10.8.0.3/24 dev nic2
		ip addr add fd00::1/64 dev vmbr0; ip -6 route add fd01::/64 via fd00::9 metric 7; ip route add blackhole 10.66.0.0/16
		ip route add 10.67.0.0/16 table 7 nexthop via 10.8.0.8 dev vmbr0 nexthop via 10.8.0.9 dev vmbr0 weight 2
		ip addr add fd00:6::6/64 dev vmbr0 valid_lft 600 preferred_lft 500; ip link add tap100i0 type veth peer name veth100i0`)
	const order = "ip route show 10.8.0.0/24; ip -o -4 addr show dev vmbr0 secondary"
	before, first := h.kernel(), h.sh(order)
	a.nodeSite(h, networkTask("interface \"nic1\" {\naddress = \""+h.address+"/24\"\nmtu = 9000\n}\nbridge \"vmbr0\" { address = \"\" }"))
	p := a.start("apply", "site.hcl", "--auto-approve")
	h.awaitGuard("active", p)
	require.NoError(t, p.Process.Signal(syscall.SIGKILL))
	require.False(t, a.reaches(h))
	h.sh(`set -e; ip link del tap100i0; ip link add tap101i0 type veth peer name veth101i0
		ip addr add fd00:5::5/64 dev nic2 valid_lft 600 preferred_lft 600; ip route add 10.68.0.0/16 dev nic2 proto bgp`)

	h.awaitGuard("reverted", p)
	h.sh(`set -e; ip link del tap101i0; ip addr del fd00:5::5/64 dev nic2; ip route del 10.68.0.0/16 proto bgp
		ip -6 route del fd00:5::/64 || true; test -L /etc/network/interfaces`)
	var lasting []string
	for _, fact := range before {
		if !strings.Contains(fact, "100i0") {
			lasting = append(lasting, fact)
		}
	}
	require.Equal(t, lasting, h.kernel())
	require.Equal(t, first, h.sh(order))
	require.Contains(t, h.sh("ip -6 addr show dev vmbr0 dynamic"), "fd00:6::6/64")
	require.Equal(t, h.installed()+"640\n", h.sh("cat /root/net; stat -c %a /root/net"))
	a.pxrun("plan", "site.hcl").exits(0).says("was reverted: no confirmation arrived within 20 s")
}

func TestNeighboursLearnTheNewMACOfABridge(t *testing.T) {
	t.Parallel()
	h, a := newNode(t, map[string]string{}, front, front)
	h.configure(h.installed() + "\niface vmbr0 inet6 static\n\taddress fd00:88::1/64\n")
	mac := func(nic string) string { return strings.TrimSpace(h.sh("cat /sys/class/net/" + nic + "/address")) }
	neighbour := newHost(t, hostSpec{name: "silent"})
	neighbour.sh(fmt.Sprintf("for a in %s fd00:88::1; do ip neigh replace $a dev eth0 lladdr %s nud stale; done", h.address, mac("nic0")))

	a.nodeSite(h, networkTask("bridge \"vmbr0\" {\nports = [\"nic1\"]\n}"))
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(0)
	require.Equal(t, mac("nic1"), mac("vmbr0"))
	require.Eventually(t, func() bool { return strings.Count(neighbour.sh("ip neigh"), mac("nic1")) == 2 }, 30*time.Second, time.Second)
}

func TestAnAddressThatHasJustGoneIsNotAnnounced(t *testing.T) {
	t.Parallel()
	h, neighbour := newHost(t, hostSpec{name: "speaker"}), newHost(t, hostSpec{name: "listener"})
	const other = "02:00:00:00:00:99"
	neighbour.sh("for a in 10.88.0.1 10.88.1.1; do ip neigh replace $a dev eth0 lladdr " + other + " nud stale; done")
	h.write("/root/neighbours.py", reach.Neighbours)
	// This ip takes the first address away right after it has shown it.
	h.write("/root/ip", "#!/bin/sh\nPATH=${PATH#*:}\nip \"$@\"\nip addr del 10.88.0.1/24 dev eth0 || true\n")
	h.sh(`chmod +x /root/ip; ip addr add 10.88.0.1/24 dev eth0; ip addr add 10.88.1.1/24 dev eth0
		PATH=/root:$PATH python3 /root/neighbours.py announce 10.88.0.1/24 10.88.1.1/24 >/dev/null 2>&1 &`)
	told := func(address string) bool { return !strings.Contains(neighbour.sh("ip neigh show "+address), other) }
	require.Eventually(t, func() bool { return told("10.88.1.1") }, 30*time.Second, 200*time.Millisecond)
	require.False(t, told("10.88.0.1"))
}

func TestLargePacketsAreTriedBehindAFirewall(t *testing.T) {
	t.Parallel()
	storage, site := newNetwork(t), "cluster \"lab\" {\n"
	var nodes []*host
	for i, name := range []string{"pve1", "pve2"} {
		h := startNode(t, name, map[string]string{}, front, storage, storage)
		h.configure(h.installed() + fmt.Sprintf("\nauto nic1\niface nic1 inet6 static\n\taddress fd00:83::%d/64\n", i+1) +
			fmt.Sprintf("\taddress 10.83.0.%d/24\n", i+1))
		h.sh(`nft 'add table inet fw; add chain inet fw in { type filter hook input priority 0; }
			add rule inet fw in icmp type echo-request drop; add rule inet fw in icmpv6 type echo-request drop'`)
		nodes, site = append(nodes, h), site+fmt.Sprintf("node %q { address = %q }\n", name, h.address)
	}
	// An idle NIC in the same network answers some requests too, and must not get the node's traffic.
	used := strings.TrimSpace(nodes[0].sh("ip link set nic2 up; cat /sys/class/net/nic1/address"))
	nodes[1].sh("ip neigh replace 10.83.0.1 dev nic1 nud stale lladdr " + used)
	a := newAdmin(t, nodes...)
	a.write("site.hcl", site+"}\nrunbook \"r\" {\ncluster = cluster.lab\n"+networkTask(`interface "nic1" { mtu = 9000 }`)+"\n}\n")
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(5).
		says("MTU 9000 of nic1 was not verified", "the previous state: packets of 9000 bytes do not get from 10.83.0.2 to 10.83.0.1")
	require.Equal(t, "1500\n", nodes[1].sh("cat /sys/class/net/nic1/mtu"))

	raise := `for p in $(ip -n "$0" -br link show master "$1" | cut -d@ -f1); do ip -n "$0" link set "$p" mtu 9000; done`
	require.NoError(t, exec.CommandContext(t.Context(), "sh", "-ec", raise, switches, storage).Run())
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(0)
	require.Contains(t, nodes[1].sh("ip neigh show 10.83.0.1"), used)
}
