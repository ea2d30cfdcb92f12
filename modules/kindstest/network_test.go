package kindstest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/stretchr/testify/require"
)

// newFreshSite has two nodes in no cluster, each with two spare NICs. The inventory gives them addresses that they do not have yet.
func newFreshSite(t *testing.T) *site {
	t.Helper()
	s := &site{t: t, dir: t.TempDir(), home: t.TempDir()}
	spec := lab.Spec{Seed: 1, Common: &common}
	for i := 1; i <= 2; i++ {
		spec.Hosts = append(spec.Hosts, lab.HostSpec{
			Name: fmt.Sprint("pve", i), Address: fmt.Sprint("192.0.2.", 10+i), PVE: "9.1.8",
			NICs: []hardware.NIC{{Name: "eno1"}, {Name: "eno2"}},
		})
	}
	var err error
	s.lab, err = lab.New(spec)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(s.key(), s.lab.ClientKey(), 0o600))
	knownHosts := filepath.Join(s.home, "known_hosts")
	s.inventory = fmt.Sprintf("cluster \"lab\" {\nssh {\nuser = \"root\"\nidentity_file = %q\nknown_hosts = %q\n}\n", s.key(), knownHosts)
	var known []byte
	for i, h := range spec.Hosts {
		s.inventory += fmt.Sprintf("node %q {\nprevious_address = %q\naddress = \"192.0.2.2%d\"\nlinks = [\"10.0.20.%[3]d\"]\n}\n",
			h.Name, h.Address, i+1)
		key, err := s.lab.Machine(h.Name).FS.ReadFile("/etc/ssh/ssh_host_ed25519_key.pub")
		require.NoError(t, err)
		known = fmt.Appendf(known, "%s %s\n", h.Address, key)
	}
	require.NoError(t, os.WriteFile(knownHosts, known, 0o600))
	s.inventory += "}\n"
	return s
}

func TestFreshNodesGetTheirNetworkAndFormACluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newFreshSite(t)
		defer s.close()
		s.declare(`
task "network" "nodes" {
  bridge "vmbr0" { address = "${self.address}/24" }
  bond "bond0" {
    members = ["eno1", "eno2"]
    mode    = "lacp"
    mtu     = 1400
  }
  vlan "bond0.20" { address = "${self.links[0]}/24" }
}
task "preflight" "ready" {}
task "network_check" "links" { duration = "1s" }
task "cluster_create" "form" {}
task "node_join" "members" {}`)
		out := s.expect(engine.ExitChanges, "plan", "site", "-v", "--detailed-exitcode", "-i", s.dir)
		require.Contains(t, out, "an earlier task changes the network")
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		s.shell("grep -q '^192.0.2.21.*pve1' /etc/hosts; grep -q 10.0.20.2 /etc/pve/corosync.conf; ! ip addr | grep 192.0.2.11")
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	})
}

func TestAWrongPortIsRevertedAndStopsTheOtherNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newFreshSite(t)
		defer s.close()
		s.shell("cp /etc/network/interfaces /etc/hosts /root")
		s.declare(`
task "network" "nodes" {
  bridge "vmbr0" {
    address = "${self.address}/24"
    ports   = [self.name == "pve1" ? "eno1" : "nic0"]
  }
}`)
		out := s.expect(engine.ExitFailed, "apply", "site", "--auto-approve", "-i", s.dir)
		require.Contains(t, out, "the old state is back")
		require.NotContains(t, out, "half done")
		require.Contains(t, out, "Not done:\n  nodes  pve1, pve2: change vmbr0")
		s.shell("cmp /root/interfaces /etc/network/interfaces; cmp /root/hosts /etc/hosts; ping -c 1 192.0.2.12")
	})
}
