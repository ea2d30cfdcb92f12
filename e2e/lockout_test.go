//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// newNode starts what pxrun takes for a node without a cluster. Its /etc/pve is a plain folder.
func newNode(t *testing.T, files map[string]string, networks ...string) (*host, *admin) {
	t.Helper()
	files["/etc/pve/.members"] = `{"nodename": "pve1", "version": 0}`
	files["/etc/pve/.vmlist"] = `{"version": 1}`
	h := newHost(t, hostSpec{name: "pve1", networks: networks, files: files, setup: `
		mkdir -p /etc/pve/priv /etc/pve/nodes/pve1
		ln -s nodes/pve1 /etc/pve/local
		printf '#!/bin/sh\n[ "$3" = /etc/pve/local ] && echo 755 || exec /usr/bin/stat "$@"\n' >/usr/local/bin/stat
		chmod 755 /usr/local/bin/stat`})
	h.write("/etc/hosts", "127.0.0.1 localhost\n"+h.address+" pve1\n")
	return h, newAdmin(t, h)
}

func (a *admin) nodeSite(h *host, task string) {
	a.t.Helper()
	a.write("site.hcl", fmt.Sprintf("cluster \"lab\" {\nnode \"pve1\" { address = %q }\n}\nrunbook \"r\" {\ncluster = cluster.lab\n%s\n}\n", h.address, task))
}

// reaches reports whether the controller gets a new connection to a host's SSH port.
func (a *admin) reaches(h *host) bool {
	return a.command(a.t.Context(), "ssh-keyscan", "-T", "1", "-t", "ed25519", h.address).Run() == nil
}

// unpackIfupdown2 puts the package's files on a host. Installed on this machine, it would take over its network.
func unpackIfupdown2(t *testing.T, h *host) {
	t.Helper()
	download := exec.CommandContext(t.Context(), "apt-get", "-o", "APT::Sandbox::User=root", "download", "ifupdown2")
	download.Dir = t.TempDir()
	out, err := download.CombinedOutput()
	require.NoError(t, err, "%s", out)
	debs, err := filepath.Glob(download.Dir + "/*.deb")
	require.NoError(t, err)
	require.Len(t, debs, 1)
	deb, err := os.ReadFile(debs[0])
	require.NoError(t, err)
	h.write("/tmp/ifupdown2.deb", string(deb))
	h.sh(`rm -rf /etc/network && mkdir -p /run/network && dpkg-deb --fsys-tarfile /tmp/ifupdown2.deb | tar -x --keep-directory-symlink -C /
		chmod +x /usr/share/ifupdown2/__main__.py`)
}

func TestAWrongBridgePortIsRevertedWithoutPxrun(t *testing.T) {
	t.Parallel()
	h, a := newNode(t, map[string]string{}, front, newNetwork(t))
	unpackIfupdown2(t, h)
	h.write("/etc/network/interfaces", "auto lo\niface lo inet loopback\n\niface eth0 inet manual\n\niface eth1 inet manual\n\n"+
		"auto vmbr0\niface vmbr0 inet static\n\taddress "+h.address+"/24\n\tbridge-ports eth0\n")
	h.sh("ip addr flush eth0; ip addr flush eth1; ifup -a")
	bridge := func(port string) {
		a.nodeSite(h, fmt.Sprintf(`task "network" "n" {
			revert_after = "20s"
			bridge "vmbr0" {
				ports   = [%q]
				comment = "guests"
			}
		}`, port))
	}
	bridge("eth0")
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(0)
	good := h.read("/etc/network/interfaces")
	require.Contains(t, good, "#guests")

	bridge("eth1")
	p := a.start("apply", "site.hcl", "--auto-approve")
	guardIs := func(state string) func() bool {
		return func() bool {
			out, _ := h.try("cat /var/lib/pxrun/trial/open/state || cat /var/lib/pxrun/trial/last/state")
			return strings.HasSuffix(out, state+"\n")
		}
	}
	require.Eventually(t, guardIs("active"), time.Minute, 200*time.Millisecond, "%s%s", &p.stdout, &p.stderr)
	require.NoError(t, p.Process.Signal(syscall.SIGKILL))
	require.False(t, a.reaches(h))

	require.Eventually(t, guardIs("reverted"), time.Minute, 200*time.Millisecond)
	require.Equal(t, good, h.read("/etc/network/interfaces"))
	a.pxrun("plan", "site.hcl").exits(0).says("was reverted: no confirmation arrived within 20 s")
}

// strictFirewall stands in for pve-firewall. Its rules admit no new connection, which no plan can foresee.
const strictFirewall = `#!/bin/sh
if [ "$1" = status ]; then echo "Status: enabled/running"; exit; fi
nft flush ruleset
if [ "$1" != stop ] && grep -qs '^enable: 1' /etc/pve/firewall/cluster.fw; then
	nft 'add table inet fw; add chain inet fw in { type filter hook input priority 0; }; add rule inet fw in tcp flags & (syn|ack) == syn drop'
fi
`

func TestAPacketFilterThatDropsNewLoginsIsReverted(t *testing.T) {
	t.Parallel()
	h, a := newNode(t, map[string]string{
		"/usr/local/bin/pve-firewall":              strictFirewall,
		"/etc/systemd/system/pve-firewall.service": "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n",
	})
	h.sh("systemctl start pve-firewall")
	a.nodeSite(h, `task "firewall" "f" {
		enabled       = true
		allow_cluster = true
	}`)
	p := a.start("apply", "site.hcl", "--auto-approve")
	filters := func() bool { return strings.Contains(h.sh("nft list ruleset"), "drop") }
	require.Eventually(t, filters, time.Minute, 200*time.Millisecond, "%s%s", &p.stdout, &p.stderr)
	require.False(t, a.reaches(h))

	p.end().exits(1).says("failed and was reverted, and the old state is back", "pve1 does not answer a new SSH connection")
	require.True(t, a.reaches(h))
	require.NoFileExists(t, h.path("/etc/pve/firewall/cluster.fw"))
	require.Empty(t, h.sh("ls /etc/pve/priv; find /etc/systemd/system -name 'pxrun*'"))
}
