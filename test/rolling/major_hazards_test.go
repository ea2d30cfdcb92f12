package rolling_test

import (
	"math/rand/v2"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
)

// stopsEarly is a hazard that must end the run before the first drain, although it is not on the first node.
func stopsEarly(kind, value string, code int, says string) majorCase {
	return majorCase{
		name: "hazard " + kind + " is refused", tier: scenarioTier, shape: eights(2),
		what: strikes(lab.Fault{Kind: kind, Target: "pve2", Value: value}), code: code, says: []string{says}, early: true,
	}
}

// survives is a hazard that pxrun removes. The script before must succeed on its node when the first drain begins, after in the end.
func survives(kinds, before, after string, accepted ...string) majorCase {
	c := majorCase{name: "hazard " + kinds + " is repaired", shape: eights(2), plans: []string{}}
	for _, name := range accepted {
		c.shape.more += "accept \"" + name + "\" { reason = \"known\" }\n"
	}
	c.what.begin = func(m *mix, r *rand.Rand) {
		for kind := range strings.FieldsSeq(kinds) {
			m.fault(lab.Fault{Kind: kind, Target: "pve2"})
		}
		if before != "" {
			m.holds("pve2", "! { "+before+"; }")
			when(isOut("pve1"), func(m *mix) { m.holds("pve2", before) }).begin(m, r)
		}
	}
	c.ends = func(m *mix) {
		if after != "" {
			m.holds("pve2", after)
		}
		changesNothing(m)
	}
	return c
}

func (c majorCase) in(t tier) majorCase {
	c.tier = t
	return c
}

func installed(name string) string {
	return "dpkg-query -W -f '${Status}' " + name + " | grep -q 'ok installed'"
}

// majorHazards are the known ways in which the upgrade does harm. The lab does that harm if nobody acts.
var majorHazards = []majorCase{
	survives("esp-unmounted", "grep -q /boot/efi /proc/mounts", ""),
	survives("grub-wrong-package", installed("grub-efi-amd64"), ""),
	survives("grub-removable", "debconf-show grub-efi-amd64 | grep -q 'removable: true'", ""),
	survives("systemd-boot", "! "+installed("systemd-boot"), ""),
	survives("nic-unpinned", "ls /etc/systemd/network /usr/local/lib/systemd/network | grep -q pxrun", ""),
	survives("networking-disabled", "systemctl is-enabled networking", ""),
	survives("dkms-no-headers", installed("proxmox-default-headers"), `dkms status | grep "$(uname -r).*installed"`, "next_boot:pve2:dkms:r8125").in(scenarioTier),
	survives("crypttab", "", installed("systemd-cryptsetup")),
	survives("apt-forgotten", "", installed("proxmox-ve")),
	survives("apt-foreign", "", "apt-get update"),
	survives("apt-unsubscribed lvm-filter sysctl-conf maxfiles thin-check", "! grep -q maxfiles /etc/pve/storage.cfg",
		"apt-get update && grep -q guests- /etc/lvm/lvm.conf && grep -q 1 /proc/sys/net/ipv4/ip_forward").in(scenarioTier),

	stopsEarly("link-conflict", "", refused, ".link"),
	stopsEarly("frr-post-up", "", refused, "frr"),
	stopsEarly("esp-full", "", refused, "has 20 MiB free"),
	stopsEarly("grub-disk-gone", "", refused, "dpkg-reconfigure grub-pc"),
	stopsEarly("dkms-broken", "", refused, "dkms:r8125"),
	stopsEarly("apt-incomplete", "", partly, "proxmox-ve").in(quickTier),
	stopsEarly("apt-manual", "", partly, "raid-tool"),
	stopsEarly("apt-firmware", "", refused, "firmware:"),
	stopsEarly("apt-pin", "", refused, "pin:"),
	stopsEarly("apt-hold", "chrony", refused, "hold:chrony"),
	stopsEarly("openssh-old", "", refused, "openssh"),
	stopsEarly("storage-plugin", "", refused, "plugin:"),
	stopsEarly("storage-patched", "", refused, "patched:"),
	stopsEarly("passthrough-driver", "102", refused, "vm:passthrough:102"),
	stopsEarly("migration-mtu", "102", refused, "qemu-server"),
	stopsEarly("ceph-remains", "", refused, "ceph-mon"),
	{
		name: "hazard ceph-version is refused", tier: scenarioTier, shape: eights(3, onCeph),
		what: strikes(lab.Fault{Kind: "ceph-version"}), code: refused, says: []string{"ceph_upgrade"}, early: true,
	},
	{
		name: "hazard container-systemd is refused", tier: scenarioTier, shape: eights(2),
		what: strikes(lab.Fault{Kind: "container-systemd", Target: "pve1", Value: "201"}), code: refused, says: []string{"container:cgroup:201"}, early: true,
	},
	{
		name: "hazard late old container is not drained", tier: scenarioTier, shape: eights(2, deciding("container:cgroup:201")),
		what: when(isDown("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "container-systemd", Target: "pve2", Value: "201"}) }),
		code: partly, says: []string{"running container 201"}, stopped: secondUntouched,
	},
	{
		name: "hazard late SSH setting stops the installation", tier: scenarioTier, shape: eights(2, lastNode, withStayingHAGuest),
		what: when(isOut("pve1"), func(m *mix) {
			m.holds("pve1", "echo 'Include ol*' >>/root/.ssh/config; echo HostKeyAlgorithms +ssh-dss >/root/.ssh/old")
		}),
		code: partly, says: []string{"/root/.ssh/old:1"},
		stopped: func(m *mix) {
			inStage(major.Old)(m)
			code, out := m.next.run("release", "--all", "-i", m.w.path("site.hcl"))
			m.keep("release", code, out)
			m.says("release", out, []string{"disable pve1 #"}, []string{"disable pve1\n"})
			m.equal("release succeeds:", false, code == done)
			code, out = m.next.run("apply", "release_nodes", m.w.path("site.hcl"), "--auto-approve")
			m.keep("release_nodes", code, out)
			m.equal("the exit code of release_nodes:", refused, code)
			m.says("release_nodes", out, []string{"vm 200"}, nil)
			m.equal("pve1 is in maintenance:", true, m.requested("pve1"))
			m.holds("pve1", "grep -q ignored /etc/pve/ha/resources.cfg && qm status 202 | grep -q running")
			m.holds("pve1", "rm /root/.ssh/old")
		},
	},

	// What nobody can foresee costs no second node.
	{
		name: "hazard kernel-hang stops at the first node", shape: eights(2),
		what: strikes(lab.Fault{Kind: "kernel-hang", Target: "pve1"}), code: partly, stopped: secondUntouched,
	},
	{
		name: "hazard cpg-hang stops at the first node", shape: eights(3),
		what: strikes(lab.Fault{Kind: "cpg-hang", Phase: "boot:start"}), code: partly, says: []string{"pve2: the node booted without a clean shutdown"}, stopped: secondUntouched,
	},
}

func withStayingHAGuest(s *shape) {
	vm := guest.Spec{ID: 202, Running: true, MemoryMiB: 512, Disks: []guest.Disk{{Storage: "san", SizeGiB: 4}}}
	s.guests = append(s.guests, placed{node: "pve1", Spec: vm, ha: true, mayStop: true})
	s.args = append(s.args, `guests={"202"="shutdown"}`)
}

func secondUntouched(m *mix) {
	m.equal("pve2 was begun:", false, isOut("pve2")(m) || switched("pve2")(m))
}
