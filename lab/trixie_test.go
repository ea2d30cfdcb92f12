package lab_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab"
)

const (
	editSources = "sed -i 's/bookworm/trixie/; s/quincy/squid/' /etc/apt/sources.list /etc/apt/sources.list.d/ceph.list /etc/apt/sources.list.d/pve-enterprise.list && "
	toTrixie    = editSources + refresh
	simulation  = "apt-get -s dist-upgrade"
)

// eight is a node of the last Proxmox VE 8.
type eight struct {
	*testing.T
	lab *lab.Lab
}

func onEight(t *testing.T, test func(eight), faults ...lab.Fault) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l, _ := upgradable(t, "8.4.21", func(h *lab.HostSpec) { h.Updates = nil })
		for _, f := range faults {
			f.Target = "pve1"
			addFault(t, l, f)
		}
		test(eight{t, l})
	})
}

// sh runs a script, and checks its exit status and parts of its output.
func (n eight) sh(script string, status int, wants ...string) string {
	n.Helper()
	out, code := runOn(n.Context(), n.lab, script)
	require.Equal(n, status, code, out)
	for _, want := range wants {
		require.Contains(n, out, want)
	}
	return out
}

func TestTrixieMakesANodeOfNine(t *testing.T) {
	onEight(t, func(n eight) {
		n.sh(refresh+simulation, 0, "Calculating upgrade...\n0 upgraded, 0 newly installed, 0 to remove and 0 not")
		n.sh(toTrixie+simulation, 0, "REMOVED:\n  libgnutls30 libknet1 libssl3 python3-distutils\n", "required:\n  libfuse3-3\n", " 0 not upgraded")
		n.sh("apt-cache show libssl3t64", 0, "Replaces: libssl3\nProvides: libssl3\n")
		n.sh("echo '# mine' >>/etc/chrony/chrony.conf; touch /tmp/note; "+upgradeAll, 0)
		n.sh("pveversion; cat /etc/os-release /etc/chrony/chrony.conf; dpkg-query -W ceph-common", 0, "pve-manager/9.3.1/", "kernel: 6.8.", "=trixie", "# mine", "19.2.6")
		n.sh("cat /proc/$(cat /run/lxcfs.pid)/maps; systemctl restart chrony", 1, "libfuse3.so.3.14", "(deleted)")
		n.sh("apt list '?obsolete'; echo >>/etc/vzdump.conf; dpkg -V pve-manager", 0, "Listing...\nlibfuse3-3/now 3.14.0-4 amd64 [installed,local]\n", "??5?????? c /etc/vzdump.conf\n")
		require.Empty(n, n.lab.Updates()[0].Packages)

		m, up := n.lab.Machine("pve1"), make(chan bool, 4)
		m.OnPower(func(on bool) { up <- on })
		m.Reboot()
		require.Equal(n, []bool{false, true}, []bool{<-up, <-up})
		n.sh("uname -r; cat /proc/$(cat /run/lxcfs.pid)/maps; systemctl is-active chrony && ! test -e /tmp/note", 0, "7.0.14-30-pve", "libfuse3.so.3.17")
		n.sh(refresh+simulation+"; apt-get -s autoremove", 0, "0 upgraded, 0 newly installed, 0 to remove", "Remv libfuse3-3 ")
	})
}

func TestTrixieInPrivateLists(t *testing.T) {
	onEight(t, func(n eight) {
		const private = " -o Dir::Etc::SourceList=/srv/next.list -o Dir::Etc::SourceParts=- -o Dir::State::Lists=/srv/lists"
		n.sh("cat /etc/apt/sources.list /etc/apt/sources.list.d/* | sed 's/bookworm/trixie/; s/quincy/squid/' >/srv/next.list", 0)
		n.sh("apt-get update"+private, 100, "/srv/lists/partial is missing")
		n.sh("mkdir /srv/lists; apt-get update"+private+" && apt-get -y -d dist-upgrade"+private, 0)
		n.sh("apt-cache policy pve-manager"+private, 0, "Candidate: 9.3.1")
		n.sh(editSources+"apt-cache policy pve-manager", 0, "Candidate: 8.4.21")
		n.sh("cp -p /srv/lists/*_* /var/lib/apt/lists/ && rm -r /srv/lists && apt-cache policy pve-manager"+private, 0, "Candidate: 8.4.21")
		n.sh(upgradeAll, 0, "Need to get 0 B/")
	})
}

func TestTrixieTornWhileUnpacking(t *testing.T) {
	onEight(t, func(n eight) {
		n.sh(toTrixie+upgradeAll, 100)
		n.sh("dpkg --force-confold --configure -a; dpkg --audit; pveversion; cat /etc/os-release", 0, "only half installed", "pve-manager/8.4.21", "=trixie")
		n.sh(simulation, 100, "Unmet dependencies")
		n.sh(upgradeAll+" -f && pveversion", 0, "pve-manager/9.3.1")
		require.Empty(n, n.sh("dpkg --audit", 0))
	}, lab.Fault{Kind: "die", Phase: "apt:extract:pve-cluster"})
}

func TestScenarioTrixieFaultsDoHarm(t *testing.T) {
	for _, c := range []struct {
		kind, value, script string
		status              int
		want                string
	}{
		{"apt-forgotten", "", refresh + upgradeAll, 100, "attempting to remove the meta-package 'proxmox-ve'"},
		{"apt-incomplete", "", toTrixie + simulation, 0, "Remv proxmox-ve "},
		{"apt-firmware", "", toTrixie + simulation, 0, "Remv firmware-ath9k-htc "},
		{"apt-firmware", "", "sed -i s/contrib/non-free-firmware/ /etc/apt/sources.list; " + refresh + "apt-get -s install firmware-realtek", 0, "Remv proxmox-ve "},
		{"apt-foreign", "", "sed -i s/bookworm/trixie/ /etc/apt/sources.list.d/agent.list; apt-get update", 100, "does not have a Release file"},
		{"apt-foreign", "", toTrixie + upgradeAll + " && apt-get update", 100, "agent bookworm InRelease' is not signed"},
		{"apt-manual", "", toTrixie + simulation, 0, "Remv raid-tool "},
		{"apt-pin", "", toTrixie + upgradeAll + " && pveversion", 0, "pve-manager/8.4.21"},
		{"apt-hold", "pve-qemu-kvm", toTrixie + simulation, 0, "kept back:\n  proxmox-ve pve-manager pve-qemu-kvm qemu-server\n"},
		{"apt-unsubscribed", "", toTrixie + upgradeAll + " && apt-get update", 100, "pve trixie InRelease\n  401"},
		{"lvm-filter", "", toTrixie + "apt-get -y dist-upgrade", 100, "*** lvm.conf (Y/I/N/O/D/Z)"},
		{"lvm-filter", "", toTrixie + upgradeAll + " && grep guests /etc/lvm/lvm.conf", 0, "global_filter"},
		{"lvm-filter", "", toTrixie + "yes Y | apt-get dist-upgrade && grep guests /etc/lvm/lvm.conf", 1, "without asking? [yes/no]"},
	} {
		t.Run(c.kind, func(t *testing.T) {
			onEight(t, func(n eight) { n.sh(c.script, c.status, c.want) }, lab.Fault{Kind: c.kind, Value: c.value})
		})
	}
}

func TestTrixieAfterFaultsAreCleared(t *testing.T) {
	onEight(t, func(n eight) {
		for _, kind := range []string{"apt-major", "apt-incomplete", "apt-firmware", "apt-foreign", "apt-manual", "apt-pin", "apt-unsubscribed"} {
			addFault(n.T, n.lab, lab.Fault{Kind: kind, Target: "pve1"})
		}
		require.NoError(n, n.lab.ClearFault(0))
		n.sh(toTrixie+simulation, 0, "Inst pve-manager ", "Inst proxmox-ve ", "Inst qemu-server ", " 4 to remove and 0 not upgraded")
	})
}

func TestTrixieLocksOutAnOldOpenSSH(t *testing.T) {
	for before, accepts := range map[string]bool{"": false, refresh + upgradeAll + " && ": true} {
		onEight(t, func(n eight) {
			n.sh(before+toTrixie+upgradeAll, 100)
			require.Equal(n, accepts, n.lab.Machine("pve1").Accepting())
			n.sh("dpkg --force-confold --configure -a", 0)
			require.True(n, n.lab.Machine("pve1").Accepting())
		}, lab.Fault{Kind: "openssh-old"}, lab.Fault{Kind: "die", Phase: "apt:setup:apt"})
	}
}

func TestTrixieTornByAPowerCut(t *testing.T) {
	onEight(t, func(n eight) {
		m, up := n.lab.Machine("pve1"), make(chan bool, 4)
		m.OnPower(func(on bool) { up <- on })
		runOn(n.Context(), n.lab, toTrixie+upgradeAll)
		require.False(n, <-up)
		m.PowerOn()
		require.True(n, <-up)
		n.sh("uname -r; "+upgradeAll, 100, "6.8.12", "dpkg was interrupted")
		n.sh("dpkg --force-confold --configure -a", 1, "dependency problems")
		n.sh(upgradeAll+" -f && pveversion", 0, "pve-manager/9.3.1")
	}, lab.Fault{Kind: "power-off", Phase: "apt:unpack:pve-manager"})
}
