package kinds_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// tasks runs "plan" or "apply" on some tasks.
func (s *site) tasks(want int, command, tasks string) string {
	s.t.Helper()
	s.declare(tasks)
	if command == "apply" {
		return s.expect(want, "apply", "site", "--auto-approve", "-i", s.dir)
	}
	return s.expect(want, command, "site", "-i", s.dir)
}

// addHost puts a machine of the lab into the inventory.
func (s *site) addHost(name, address string) {
	s.write(name+".key", address+" "+labkit.HostKey(s.t, s.lab, name)+"\n")
	s.inventory += fmt.Sprintf("host %q {\naddress = %q\nssh {\nuser = \"root\"\nidentity_file = %q\nknown_hosts = %q\n}\n}\n",
		name, address, s.key(), filepath.Join(s.dir, name+".key"))
}

func taskOf(module, label string, lines ...string) string {
	return "task \"" + module + "\" \"" + label + "\" {\n" + strings.Join(lines, "\n") + "\n}\n"
}

var (
	plainFirewall   = taskOf("firewall", "f")
	clusterFirewall = taskOf("firewall", "f", "allow_cluster = true")
)

func TestTheFirewallAndSDNKnowOfEachOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		zone := taskOf("api_object", "zone", `path = "/cluster/sdn/zones/over"`, `key = "zone"`, `create = { type = "vxlan" }`,
			`values = { peers = "192.0.2.11,192.0.2.12", vxlan-port = 8472 }`)
		apply := taskOf("sdn_apply", "sdn")
		const tunnel = "vxlan from 192.0.2.12 to 192.0.2.11, udp port 8472, into pve1: would be closed by policy_in"

		require.Contains(t, s.tasks(engine.ExitRefused, "plan", zone+apply+plainFirewall), tunnel)
		out := s.tasks(engine.ExitRefused, "plan", clusterFirewall+zone+apply)
		require.Contains(t, out, tunnel)
		require.Contains(t, out, `allow_closed = ["vxlan"]`)
		s.tasks(0, "plan", clusterFirewall+zone+taskOf("sdn_apply", "sdn", `allow_closed = ["vxlan"]`))

		s.tasks(0, "apply", zone+clusterFirewall+apply)
		s.shell("grep -q '^IN ACCEPT -source +dc/pxrun-cluster -p udp -dport 8472' /etc/pve/firewall/cluster.fw")
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
		require.Contains(t, s.tasks(engine.ExitRefused, "plan", plainFirewall), tunnel)

		s.shell("pvesh create /cluster/sdn/vnets --vnet DMZ --zone over --tag 9 && pvesh set /cluster/sdn")
		guest := func(set string) string {
			return taskOf("firewall", "g", "guest = 100", "rule {", `action = "drop"`, `source = "+sdn/`+set+`"`, "}")
		}
		require.Contains(t, s.tasks(engine.ExitRefused, "plan", guest("dmz-all")), "write +sdn/DMZ-all")
		require.Contains(t, s.tasks(0, "plan", guest("lan-all")), `SDN has no IP set "lan-all"`)
		s.tasks(0, "apply", guest("DMZ-all"))
		s.shell("grep -q 'source +sdn/DMZ-all' /etc/pve/firewall/100.fw")
	})
}

func TestANewNeedIsProvedUnderTheFirewall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		network := func(last string, more ...string) string {
			address := `address = "10.9.0.` + last + `${substr(self.name, 3, 1)}/24"`
			return taskOf("network", "n", append([]string{`bridge "vmbr9" {`, address, "}"}, more...)...)
		}
		replication := taskOf("datacenter", "d", `replication = { type = "secure", network = "10.9.0.0/24" }`)
		const closed = `replication from 10.9.0.\d+ to .*, tcp port 22, into pve\d: would be closed by policy_in`

		require.Regexp(t, closed, s.tasks(engine.ExitRefused, "plan", clusterFirewall+network("")+replication))
		require.Regexp(t, closed, s.tasks(engine.ExitRefused, "plan", clusterFirewall+replication+network("")))
		require.Regexp(t, closed, s.tasks(engine.ExitRefused, "plan", network("")+replication+plainFirewall))
		s.tasks(0, "apply", network("")+clusterFirewall+replication)

		out := s.tasks(engine.ExitRefused, "plan", network("2"))
		require.Regexp(t, closed, out)
		require.Contains(t, out, `allow = ["closed:replication"]`)
		s.tasks(0, "plan", network("2", `allow = ["closed:replication"]`))
		s.tasks(0, "plan", taskOf("firewall", "f", `ip_set "management" { entries = ["10.9.0.0/24"] }`)+network("2"))

		blacklist := taskOf("firewall", "f", "allow_cluster = true", `ip_set "blacklist" { entries = ["10.0.0.0/8"] }`)
		require.Contains(t, s.tasks(engine.ExitRefused, "plan", blacklist), `closed by the IP set "blacklist"`)
		s.shell(`printf '[IPSET blacklist]\n10.0.0.0/8\n' >>/etc/pve/firewall/cluster.fw`)
		s.tasks(0, "plan", network("2")) // it was closed before

		s.shell(`printf '[OPTIONS]\nnftables: 1\n' >/etc/pve/nodes/pve1/host.fw`)
		require.Contains(t, s.tasks(engine.ExitRefused, "plan", network("2")), `allow = ["closed:unproved"]`)
	})
}

func TestAJoinIsProvedUnderTheFirewall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newFreshSite(t)
		defer s.close()
		network := taskOf("network", "n", `bridge "vmbr0" { address = "${self.address}/24" }`,
			`interface "eno2" { address = "10.0.20.${substr(self.name, 3, 1)}/24" }`)
		s.tasks(0, "apply", network+taskOf("cluster_create", "c"))
		s.shell(`mkdir -p /etc/pve/firewall; printf '[OPTIONS]\nenable: 1\n[RULES]\nIN SSH(DROP) -dest 192.0.2.22\n' >/etc/pve/firewall/cluster.fw`)
		join := taskOf("node_join", "j")
		out := s.tasks(engine.ExitRefused, "plan", join)
		require.Regexp(t, `controller_ssh from \S+ to 192.0.2.22, tcp port 22, into pve2: would be closed by the rule`, out)
		require.Contains(t, out, "node_ssh from 192.0.2.21 to 192.0.2.22")
		s.tasks(0, "plan", taskOf("node_join", "j", `allow_closed = ["controller_ssh", "node_ssh"]`))
		s.tasks(0, "apply", clusterFirewall+join)
	})
}

func TestANodeJoinsBeforeTheTaskThatAdmitsIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newFreshSite(t)
		defer s.close()
		network := taskOf("network", "n", `bridge "vmbr0" { address = "${self.address}/24" }`,
			`interface "eno2" { address = "10.0.20.${substr(self.name, 3, 1)}/24" }`)
		migration := taskOf("datacenter", "d", `migration = { type = "secure", network = "10.0.20.0/24" }`)
		join, strict := taskOf("node_join", "j"), taskOf("firewall", "f", "allow_cluster = true", `policy_out = "drop"`)
		s.tasks(0, "apply", network+taskOf("cluster_create", "c")+migration+strict)
		s.shell(`sed -i '/^10.0.20.2$/d; /^192.0.2.22$/d' /etc/pve/firewall/cluster.fw`) // as if pve2 were new in the inventory

		s.shell(`printf '[IPSET blacklist]\n10.0.20.2\n' >>/etc/pve/firewall/cluster.fw`)
		require.Contains(t, s.tasks(engine.ExitRefused, "plan", join+strict), `allow_closed = ["migration"]`)
		s.shell(`sed -i '/^10.0.20.2$/d' /etc/pve/firewall/cluster.fw`)
		require.Regexp(t, "migration from .* until the firewall task", s.tasks(0, "apply", join+strict))
		s.shellOn("pve2", "grep -qx 10.0.20.2 /etc/pve/firewall/cluster.fw")
	})
}

func TestAnObjectOfTheAPIIsProvedUnderTheFirewall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		set := func(label, values string, more ...string) string {
			return taskOf("api_object", label, append(more, `path = "/cluster/firewall/options"`, "values = { "+values+" }")...)
		}
		on, drop := set("on", "enable = true"), set("drop", `policy_in = "DROP"`)
		s.shell(`mkdir -p /etc/pve/firewall; printf '[ALIASES]\nlocal_network 10.1.0.0/24\n' >/etc/pve/firewall/cluster.fw`)
		out := s.tasks(engine.ExitRefused, "plan", on)
		require.Regexp(t, `controller_ssh from .* into pve1: would be closed by policy_in = "drop" \(and 1 more`, out)
		require.Contains(t, out, "use a firewall")
		s.tasks(0, "plan", set("on", "enable = true", `allow_closed = ["controller_ssh", "node_ssh", "node_api", "node_spice"]`))

		// What a command does to the rules is known only after it.
		command := func(run string) string { return taskOf("command", "c", `hosts = ["pve1"]`, `run = "`+run+`"`) }
		require.Contains(t, s.tasks(0, "plan", command("true")+on), "refused unless an earlier task allows this traffic")
		s.tasks(engine.ExitPartly, "apply", command("true")+on)
		s.shell("! grep -q enable /etc/pve/firewall/cluster.fw")

		s.tasks(0, "apply", set("accept", `policy_in = "ACCEPT"`)+on)
		s.tasks(engine.ExitRefused, "plan", drop)
		s.shell(`for n in pve1 pve2; do printf '[OPTIONS]\nnftables: 1\n' >/etc/pve/nodes/$n/host.fw; done`)
		const unproved = `allow_closed = ["unproved"]`
		require.Contains(t, s.tasks(engine.ExitRefused, "plan", set("out", `policy_out = "ACCEPT"`)), unproved)
		drop = set("drop", `policy_in = "DROP"`, unproved)
		s.tasks(engine.ExitRefused, "plan", drop)
		s.tasks(0, "apply", command("sed -i /local_network/d /etc/pve/firewall/cluster.fw")+drop)
	})
}

func TestALinkAndAQDeviceAreProvedUnderTheFirewall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteWith(t, 0, 2, func(spec *lab.Spec, _ *lab.Formed) {
			spec.Hosts[0].Links, spec.Hosts[1].Links = []string{"10.9.0.1"}, []string{"10.9.0.2"}
		}, lab.HostSpec{Name: "arbiter", Address: "192.0.2.50"})
		defer s.close()
		for _, n := range []string{"1", "2"} {
			own := `address = "192.0.2.1` + n + `"`
			s.inventory = strings.Replace(s.inventory, own, "\n"+own+"\nlinks = [\"192.0.2.1"+n+`", "10.9.0.`+n+"\"]\n", 1)
		}
		s.addHost("arbiter", "192.0.2.50")
		link, device := taskOf("corosync_link", "l"), taskOf("qdevice", "q", "arbiter = host.arbiter")
		s.shell(`mkdir -p /etc/pve/firewall; printf '[OPTIONS]\nenable: 1\n' >/etc/pve/firewall/cluster.fw`)
		s.tasks(0, "plan", link+device)
		s.shell(`printf '[RULES]\nOUT DROP -p udp -dport 5406\nOUT DROP -p tcp -dport 5403\n' >>/etc/pve/firewall/cluster.fw`)
		require.Contains(t, s.tasks(engine.ExitRefused, "plan", link), "corosync from 10.9.0.1 to 10.9.0.2, udp port 5406, out of pve1")
		require.Contains(t, s.tasks(engine.ExitRefused, "plan", device), "qdevice from 192.0.2.11 to 192.0.2.50, tcp port 5403")
		s.tasks(0, "plan", clusterFirewall+link+device)
	})
}

func TestCheckedMeansThatTheNodeHasLoadedTheRules(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		const loaded = "pve-firewall status | grep -qx 'Status: enabled/running'"
		guest := func(id, protocol string) string {
			return taskOf("firewall", "g"+id, "guest = "+id, "rule {", `action = "accept"`, `protocol = "`+protocol+`"`, "ports = [80]", "}")
		}
		breakGuest := func(id string) {
			s.shell(`mkdir -p /etc/pve/firewall; printf '[OPTIONS]\nenable: 1\n[RULES]\nIN ACCEPT -p udplite -dport 80\n' >/etc/pve/firewall/` + id + ".fw; sleep 11")
		}
		s.shellOn("pve2", "for id in 201 202; do qm create $id --net0 virtio,bridge=vmbr0,firewall=1; done")
		require.Contains(t, s.tasks(engine.ExitInvalid, "plan", guest("201", "udplite")), "would be unable to load any firewall rules")
		breakGuest("201")
		require.Regexp(t, "in the firewall of guest 201, .* would be unable to load any firewall rules", s.tasks(0, "plan", plainFirewall))
		s.tasks(0, "apply", guest("201", "udp")+plainFirewall)
		s.tasks(0, "apply", guest("201", "tcp"))
		s.shellOn("pve2", loaded)

		// The plan takes this for an alternative name. Only the node knows better.
		long := taskOf("firewall", "n", `node = "pve2"`, "rule {", `action = "accept"`, `interface = "enp1s0f0np0v12345"`, "}")
		out := s.tasks(engine.ExitFailed, "apply", long)
		require.Contains(t, out, "was reverted to the previous state")
		require.Contains(t, out, "must be shorter than IFNAMSIZ (15) in the rule -A PVEFW-HOST-IN -i enp1s0f0np0v12345")

		const cause = `unknown option "--dport" in the rule -A tap202i0-IN -p udplite`
		breakGuest("202")
		require.Contains(t, s.tasks(0, "plan", plainFirewall), cause)
		require.Contains(t, s.tasks(engine.ExitRefused, "plan", clusterFirewall), "first correct the firewall of guest 202")
		s.tasks(0, "apply", guest("202", "udp")+clusterFirewall)
		s.shellOn("pve2", loaded)

		breakGuest("201")
		breakGuest("202")
		require.Contains(t, s.tasks(engine.ExitFailed, "apply", guest("201", "tcp")), "the new file was kept")
		s.tasks(0, "apply", guest("201", "tcp")+guest("202", "tcp"))

		s.shellOn("pve2", `printf '[RULES]\nIN ACCEPT -p udplite -dport 9\n' >/etc/pve/local/host.fw; sleep 11`)
		require.Regexp(t, "the change was reverted: pve2: .* in the rule -A PVEFW-HOST-IN", s.tasks(engine.ExitFailed, "apply", guest("201", "udp")))
		s.shell("grep -q 'p tcp' /etc/pve/firewall/201.fw")
		require.Regexp(t, "the previous state: pve2: .* in the rule -A PVEFW-HOST-IN", s.tasks(engine.ExitFailed, "apply", plainFirewall))
		s.tasks(0, "apply", taskOf("firewall", "n", `node = "pve2"`))
		s.shellOn("pve2", loaded)
	})
}
