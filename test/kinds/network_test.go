package kinds_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/sourcegraph/conc"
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
	for i, h := range spec.Hosts {
		s.inventory += fmt.Sprintf("node %q {\nprevious_address = %q\naddress = \"192.0.2.2%d\"\nlinks = [\"10.0.20.%[3]d\"]\n}\n",
			h.Name, h.Address, i+1)
	}
	labkit.WriteKnownHosts(t, s.lab, knownHosts, spec.Hosts)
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
		require.Contains(t, out, "the previous state")
		require.NotContains(t, out, "may be incomplete")
		require.Contains(t, out, "Not done:\n  nodes  pve1, pve2: change vmbr0")
		s.shell("cmp /root/interfaces /etc/network/interfaces; cmp /root/hosts /etc/hosts; ping -c 1 192.0.2.12")
	})
}

func TestWhatARevertCannotSaveIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 3)
		defer s.close()
		plan := func(want int, task string) string {
			s.declare(task)
			return s.expect(want, "plan", "site", "-i", s.dir)
		}
		network := func(body string) string { return "task \"network\" \"n\" {\n" + body + "\n}" }
		firewall := func(body string) string { return "task \"firewall\" \"f\" {\n" + body + "\n}" }
		const bridge, unproved = "bridge \"vmbr8\" {}\n", "allow_closed = [\"corosync\"]\n"

		const lasting = `interface "nic0" { options = { link-speed = "10", post-up = "true", bridge-ageing = "9" } }`
		require.Contains(t, plan(engine.ExitRefused, network(lasting)), "a revert would not undo link-speed, post-up of nic0")
		plan(0, network(lasting+"\nallow = [\"lasting:nic0\"]"))

		s.shell(`ha-manager add vm:100; sleep 40`)
		plan(0, network(bridge))
		s.shell(`sed -i 's/config_version: 2/config_version: 3\n  token: 10000/' /etc/pve/corosync.conf; sleep 10`)
		out := plan(engine.ExitRefused, network(bridge))
		require.Contains(t, out, "corosync needs 23.4 s to detect a lost node, and the HA agent on pve1 is active")
		require.Contains(t, out, `allow = ["fencing"]`)
		require.NotContains(t, out, "on pve3 is active", "a node without HA guests has no watchdog")
		plan(0, network(bridge+`allow = ["fencing"]`))
		plan(0, firewall(""))
		require.Contains(t, plan(engine.ExitRefused, firewall(unproved)), "allow_fencing = true")
		plan(0, firewall(unproved+"allow_fencing = true"))

		s.shell(`ha-manager crm-command disarm-ha freeze; sleep 60`)
		plan(0, network(bridge))
		plan(0, firewall(unproved))
	})
}

func TestADeadGatewayIsRevertedAndGuestsKeepTheirVLANs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 1, lab.HostSpec{Name: "router", Address: "192.0.2.1"})
		defer s.close()
		apply := func(want int, bridge, rest string) string {
			s.declare("task \"network\" \"n\" {\nbridge \"vmbr0\" {\n" + bridge + "\n}\n" + rest + "\n}")
			return s.expect(want, "apply", "site", "--auto-approve", "-i", s.dir)
		}
		const wrong, aware = `gateway = "192.0.2.77"`, "vlan_aware = true\n"
		apply(0, aware+`vlans = ["10", "20-30"]`, "")
		require.Contains(t, apply(engine.ExitFailed, wrong, ""), "the gateway 192.0.2.77 does not respond to ping")
		s.shell("ip route | grep 'via 192.0.2.1 '")
		apply(0, wrong, `allow = ["gateway:192.0.2.77"]`)

		s.shell("qm set 100 --net0 virtio,bridge=vmbr0,tag=25; qm start 100")
		require.Contains(t, apply(engine.ExitRefused, aware+`vlans = ["10-24"]`, ""), "vmbr0 would no longer carry the VLAN 25")
		apply(0, aware+`vlans = ["10-40"]`, "")

		// An edit by hand that nobody has reloaded is drift, although the plan refuses to work on top of it.
		s.shell("sed -i 's/10-40/10-40 50\\n\\tmtu 1400/' /etc/network/interfaces")
		out := s.expect(engine.ExitChanges, "drift", "-i", s.dir)
		require.Contains(t, out, "bridge-vids 10-40 50")
		require.NotContains(t, out, "refused")
	})
}

func TestAPlanWaitsForTheRevertOfRulesThatTookQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		other := &site{t: t, lab: s.lab, dir: s.dir, home: s.home}
		defer other.pipes.Wait()
		defer s.close()
		s.declare(`
task "firewall" "cluster" {
  allow_closed = ["corosync"]
  rule {
    action    = "drop"
    direction = "out"
    protocol  = "udp"
  }
}`)
		var applying conc.WaitGroup
		defer applying.Wait()
		applying.Go(func() { other.run("apply", "site", "--auto-approve", "-i", s.dir) })
		s.shell("for i in $(seq 40); do if pvecm status | grep -q 'Quorate: *No'; then exit; fi; sleep 1; done; false")
		s.expect(engine.ExitChanges, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	})
}

func TestAPrimaryThatTheReloadIgnoresIsReverted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 1)
		defer s.close()
		apply := func(want int, bond string) string {
			s.declare("task \"network\" \"n\" {\nbond \"bond0\" {\nmembers = [\"nic0\"]\n" + bond + "\n}\n" +
				"bridge \"vmbr0\" {\nports = [\"bond0\"]\n}\n}")
			return s.expect(want, "apply", "site", "--auto-approve", "-i", s.dir)
		}
		apply(0, "mode = \"lacp\"\nhash_policy = \"layer3+4\"")
		require.Contains(t, apply(engine.ExitFailed, "mode = \"active-backup\"\nprimary = \"nic0\""), "bond0 has the primary none")
		s.shell("grep 802.3ad /etc/network/interfaces")
	})
}
