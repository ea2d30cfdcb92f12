package major

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// flawedNode is a single node of Proxmox VE 8.
type flawedNode struct{ *labkit.Target }

func withFlaw(t *testing.T, name, fault string, test func(*testing.T, flawedNode)) {
	t.Run(name+"/"+fault, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := flawedNode{labkit.New(t, 1, func(s *lab.Spec) { s.Hosts[0].PVE, s.Hosts[0].ESP = "8.4.21", name == "proxmox-boot-tool" })}
			if fault != "" {
				n.Fault(lab.Fault{Kind: fault, Target: "pve1"})
			}
			test(t, n)
		})
	})
}

func (n flawedNode) survey(t *testing.T) []major.Finding {
	found, err := boot.Survey().Judge([]byte(n.Must("pve1", boot.Survey().Command.Script)))
	require.NoError(t, err)
	return found
}

func (n flawedNode) upgrade() {
	n.Must("pve1", `sed -i s/bookworm/trixie/ /etc/apt/sources.list; rm /etc/apt/sources.list.d/*
printf 'deb http://download.proxmox.com/debian/%s trixie %s\n' pve pve-no-subscription ceph-squid no-subscription >>/etc/apt/sources.list; apt-get -qq update
DEBIAN_FRONTEND=noninteractive apt-get -y -o Dpkg::Options::=--force-confold dist-upgrade; ls /boot/vmlinuz-7*`)
}

func (n flawedNode) comesBack(t *testing.T) bool {
	m := n.Lab.Machine("pve1")
	m.PowerOff()
	m.PowerOn()
	require.NoError(t, n.Sleep(t.Context(), 3*time.Minute))
	return m.Up() && strings.HasPrefix(m.Kernel(), "7.")
}

func TestScenarioBootFlawsKeepANodeFromComingBack(t *testing.T) {
	for _, fault := range []string{"esp-unmounted", "esp-other", "grub-wrong-package", "grub-removable", "systemd-boot", "nic-unpinned", "link-conflict", "networking-disabled", "frr-post-up", "dkms-no-headers", "crypttab"} {
		withFlaw(t, "ignored", fault, func(t *testing.T, n flawedNode) {
			n.upgrade()
			_, err := n.Plan(bootReady(), "repair = false")
			require.ErrorContains(t, err, "refused: next boot")
			require.False(t, n.comesBack(t))
		})
	}
}

func TestScenarioBootSurveyRepairs(t *testing.T) {
	for _, fault := range []string{"esp-unmounted", "grub-wrong-package", "grub-removable", "systemd-boot", "nic-unpinned", "networking-disabled", "dkms-no-headers"} {
		withFlaw(t, "prepared", fault, func(t *testing.T, n flawedNode) {
			before := n.survey(t)
			require.NotEmpty(t, before)
			r := before[len(before)-1].Repair
			n.Must("pve1", "set -e\n"+r.Script+"\n"+r.Revert)
			require.Equal(t, before, n.survey(t))
			n.Must("pve1", "set -e\n"+r.Script+"\n"+r.Script)
			require.Len(t, n.survey(t), len(before)-1)
			n.upgrade()
			require.True(t, n.comesBack(t))
		})
	}
}

func TestBootSurveyStopsTheUpgrade(t *testing.T) {
	for fault, want := range map[string]string{
		"esp-full": "esp:space:3C2A-91F4", "grub-disk-gone": "boot:disks", "link-conflict": "nic:nic0:renamed", "frr-post-up": "network:frr", "dkms-broken": "dkms:r8125",
	} {
		withFlaw(t, "surveyed", fault, func(t *testing.T, n flawedNode) {
			found := n.survey(t)
			require.NotEmpty(t, found)
			require.Equal(t, want, found[0].Name)
			require.GreaterOrEqual(t, found[0].Kind, major.Decision)
		})
	}
}

func TestBootPinIsRemovedIfUdevDisagrees(t *testing.T) {
	withFlaw(t, "pinned", "nic-unpinned", func(t *testing.T, n flawedNode) {
		pin := n.survey(t)[0].Repair.Script
		n.Fault(lab.Fault{Kind: "link-conflict", Target: "pve1"})
		require.Equal(t, "10-cloud-init-eth0.link", strings.TrimSpace(n.Must("pve1", "("+pin+") || ls /etc/systemd/network")))
	})
}

func TestScenarioBootReadyRepairs(t *testing.T) {
	for _, fault := range []string{"esp-unmounted", "grub-wrong-package", "grub-removable", "nic-unpinned", "networking-disabled", "dkms-no-headers", "crypttab"} {
		withFlaw(t, "unprepared", fault, func(t *testing.T, n flawedNode) {
			n.upgrade()
			require.Len(t, n.Converge(bootReady(), ""), 1)
			require.True(t, n.comesBack(t))
		})
	}
}

func TestBootReadyOnEachLoader(t *testing.T) {
	for _, loader := range []string{"grub", "proxmox-boot-tool"} {
		withFlaw(t, loader, "", func(t *testing.T, n flawedNode) {
			require.Empty(t, n.survey(t))
			n.upgrade()
			require.Empty(t, n.Converge(bootReady(), ""))
			require.Contains(t, n.Records(), module.Reading{Gate: "next boot: pve8to9", Saw: "pve8to9 reports no unexpected failure", OK: true})
			require.True(t, n.comesBack(t))
		})
		withFlaw(t, loader, "old-kernel", func(t *testing.T, n flawedNode) {
			n.upgrade()
			changes, err := n.Plan(bootReady(), "")
			require.NoError(t, err)
			require.ErrorContains(t, n.Apply(changes), "but the problem remains")
		})
	}
	withFlaw(t, "bios", "grub-disk-gone", func(t *testing.T, n flawedNode) {
		n.upgrade()
		n.Accepted = []string{"next_boot:pve1:dpkg"}
		_, err := n.Plan(bootReady(), "")
		require.ErrorContains(t, err, "such as grub-pc")
		n.Must("pve1", "echo grub-pc grub-pc/install_devices multiselect /dev/sda | debconf-set-selections; dpkg --configure -a")
		require.Empty(t, n.Converge(bootReady(), ""))
	})
}

func TestBootReadyAcceptsOnlyTheExactName(t *testing.T) {
	withFlaw(t, "decided", "dkms-broken", func(t *testing.T, n flawedNode) {
		n.upgrade()
		n.Must("pve1", `for k in /boot/vmlinuz-*; do d=/lib/modules/${k#*-}/build; mkdir -p $d; touch $d/Makefile; done`)
		n.Accepted = []string{"next_boot:pve1:dkms:r8125"}
		changes, err := n.Plan(bootReady(), "")
		require.NoError(t, err)
		require.ErrorContains(t, n.Apply(changes), "bad return status for module build")
		n.Accepted = []string{"next_boot:pve1:dkms:r8125:missing"}
		require.Empty(t, n.Converge(bootReady(), ""))
		require.Contains(t, fmt.Sprint(n.Records()), "accepted with --accept")
	})
}

func TestTheFixForAnotherESPWorksWhenPasted(t *testing.T) {
	withFlaw(t, "before the upgrade", "esp-other", func(t *testing.T, n flawedNode) {
		found := n.survey(t)
		require.Len(t, found, 1)
		require.Equal(t, "next_boot:pve1:boot:other-esp", boot.Problem("pve1", found[0]).Name())
		require.Equal(t, major.Decision, found[0].Kind)
		n.Must("pve1", found[0].Remedy())
		require.Empty(t, n.survey(t))
		n.Must("pve1", "umount /boot/efi && mount /boot/efi") // by the new line in /etc/fstab
		n.upgrade()
		require.True(t, n.comesBack(t))
	})
	withFlaw(t, "after the upgrade", "esp-other", func(t *testing.T, n flawedNode) {
		n.upgrade()
		_, err := n.Plan(bootReady(), "")
		var refusals module.Refusals
		require.ErrorAs(t, err, &refusals)
		n.Must("pve1", refusals[0].Fix)
		require.Empty(t, n.Converge(bootReady(), ""))
		require.True(t, n.comesBack(t))
	})
	withFlaw(t, "not listed by proxmox-boot-tool", "", func(t *testing.T, n flawedNode) {
		n.Must("pve1", "umount /boot/efi; touch /dev/disk/by-uuid/7D10-5E22; proxmox-boot-tool init /dev/disk/by-uuid/7D10-5E22 grub")
		found := n.survey(t)
		require.Len(t, found, 1)
		require.Equal(t, "boot:other-esp", found[0].Name)
		n.Must("pve1", found[0].Remedy())
		require.Empty(t, n.survey(t))
	})
}
