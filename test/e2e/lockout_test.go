//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// newNode starts what pxrun takes for a node without a cluster. Its /etc/pve is a plain folder.
func newNode(t *testing.T, files map[string]string, networks ...string) (*host, *admin) {
	t.Helper()
	h := startNode(t, "pve1", files, networks...)
	return h, newAdmin(t, h)
}

func startNode(t *testing.T, name string, files map[string]string, networks ...string) *host {
	t.Helper()
	files["/etc/pve/.members"] = `{"nodename": "` + name + `", "version": 0}`
	files["/etc/pve/.vmlist"] = `{"version": 1}`
	h := newHost(t, hostSpec{name: name, networks: networks, files: files, setup: `
		mkdir -p /etc/pve/priv /etc/pve/nodes/` + name + `
		ln -s nodes/` + name + ` /etc/pve/local
		printf '#!/bin/sh\n[ "$3" = /etc/pve/local ] || exec /usr/bin/stat "$@"\n/usr/bin/stat "$@" | sed s/777/755/\n' >/usr/local/bin/stat
		chmod 755 /usr/local/bin/stat`})
	h.write("/etc/hosts", "127.0.0.1 localhost\n"+h.address+" "+name+"\n")
	return h
}

func (a *admin) nodeSite(h *host, task string) {
	a.t.Helper()
	a.write("site.hcl", fmt.Sprintf("cluster \"lab\" {\nnode \"pve1\" { address = %q }\n}\nrunbook \"r\" {\ncluster = cluster.lab\n%s\n}\n", h.address, task))
}

// reaches reports whether the controller gets a new connection to a host's SSH port.
func (a *admin) reaches(h *host) bool {
	return a.command(a.t.Context(), "ssh-keyscan", "-T", "1", "-t", "ed25519", h.address).Run() == nil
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

	p.end().exits(1).says("failed and was reverted to the previous state", "pve1 does not respond to a new SSH connection")
	require.True(t, a.reaches(h))
	require.NoFileExists(t, h.path("/etc/pve/firewall/cluster.fw"))
	require.Empty(t, h.sh("ls /etc/pve/priv; find /etc/systemd/system -name 'pxrun*'"))
}
