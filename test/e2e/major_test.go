//go:build e2e

package e2e

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	system "github.com/pxrun/pxrun/test/internal/debian"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/internal/pve/major"
	debs "github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
)

// installerPackages are asked for by name on a new node, besides Debian's standard system.
var installerPackages = strings.Fields("proxmox-ve chrony grub-efi-amd64 shim-signed open-iscsi xfsprogs btrfs-progs gnupg curl usr-is-merged")

const rivalFirmware = "firmware-ath9k-htc"

// eight is a host whose dpkg and apt describe a new node of Proxmox VE 8.4. None of these packages' files are there.
type eight struct {
	*host
	bookworm, trixie archive
}

func newEight(t *testing.T) eight {
	t.Helper()
	mirror, err := system.Mirror(t.Context())
	require.NoError(t, err)
	old, next := fetchArchive(t, mirror, "bookworm"), fetchArchive(t, mirror, "trixie")
	asked := slices.Concat(installerPackages, old.withPriority("required", "important", "standard"))
	asked = slices.DeleteFunc(asked, func(name string) bool { return name == "ifupdown" || name == "systemd-timesyncd" })
	prune(slices.Concat(asked, next.withPriority("required"), []string{rivalFirmware}), old, next, proxmoxArchive("bookworm"), proxmoxArchive("trixie"))

	h := newHost(t, hostSpec{name: "pve1", disk: "1g", setup: `
rm -rf /etc/apt /var/lib/apt /var/lib/dpkg/arch /var/lib/dpkg/triggers/File /etc/os-release
mkdir -p /etc/apt/apt.conf.d /etc/apt/preferences.d /etc/apt/sources.list.d /var/lib/apt/lists/partial /boot
printf 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n' >/etc/os-release
echo 'APT::Architecture "amd64";' >/etc/apt/apt.conf
: >/var/lib/dpkg/status`})
	for i, a := range []archive{old, next} {
		h.serve(a, "/srv/debian", "Debian", suites[i], "main")
		h.serve(proxmoxArchive(suites[i]), "/srv/pve", "Proxmox", suites[i], "pve-no-subscription")
	}
	h.serve(archive{}, "/srv/ceph-squid", "Proxmox", "trixie", "no-subscription")
	h.write("/etc/apt/sources.list", "deb [trusted=yes] file:/srv/debian bookworm main\n")
	h.write("/etc/apt/sources.list.d/pve.list", "deb [trusted=yes] file:/srv/pve bookworm pve-no-subscription\n")
	h.sh("apt-get -qq update")
	maps.Copy(old, proxmoxArchive("bookworm"))
	maps.Copy(next, proxmoxArchive("trixie"))
	n := eight{h, old, next}
	n.install(asked...)
	h.sh("tar -cf /srv/new.tar /etc/apt /var/lib/apt /var/lib/dpkg/status")
	return n
}

// install records packages, and the dependencies that apt chooses for them, as installed.
func (n eight) install(names ...string) {
	n.t.Helper()
	s, err := debs.ParseSimulation(n.sh("apt-get -s --no-install-recommends install " + strings.Join(names, " ")))
	require.NoError(n.t, err)
	all := changeNames(s.Installs)
	n.write(statusFile, n.read(statusFile)+n.bookworm.render(all, "Status: install ok installed"))
	n.sh("apt-mark auto " + strings.Join(all, " ") + " && apt-mark manual " + strings.Join(names, " "))
}

const statusFile = "/var/lib/dpkg/status"

// tear records the steps of the upgrade up to the unpacking of a package, which is left half installed.
func (n eight) tear(at string) {
	n.t.Helper()
	status := map[string]string{}
	for stanza := range strings.SplitAfterSeq(n.read(statusFile), "\n\n") {
		status[controlField(stanza, "Package")] = stanza
	}
	before, _, found := strings.Cut(n.sh("apt-get -s dist-upgrade"), "\nInst "+at+" ")
	require.True(n.t, found)
	for line := range strings.Lines(before) {
		switch f := strings.SplitN(line, " ", 3); f[0] {
		case "Remv":
			delete(status, f[1])
		case "Inst":
			status[f[1]] = n.trixie.render(f[1:2], "Status: install ok unpacked")
		case "Conf":
			status[f[1]] = n.trixie.render(f[1:2], "Status: install ok installed")
		}
	}
	status[at] = n.bookworm.render([]string{at}, "Status: install reinstreq half-installed")
	n.write(statusFile, strings.Join(slices.Sorted(maps.Values(status)), ""))
}

// renew makes the node a new one again, for a subtest.
func (n eight) renew(t *testing.T) {
	t.Helper()
	parent := n.t
	n.t = t
	t.Cleanup(func() { n.t = parent })
	n.sh("rm -rf /etc/apt /var/lib/apt /var/cache/apt/*.bin; tar -C / -xf /srv/new.tar")
}

func changeNames(changes []debs.Change) (names []string) {
	for _, c := range changes {
		names = append(names, c.Name)
	}
	return names
}

// verdict is what pxrun makes of apt's answers.
type verdict struct {
	major.Removals
	upgrade debs.Simulation
	refusal string
}

// judge runs pxrun's commands with a node's shell, and its parsers and judgement on their output.
func judge(t *testing.T, sh func(script string) string) verdict {
	t.Helper()
	s, err := major.ParseAptState(transport.Result{Stdout: []byte(sh(major.AptProbe().Script))})
	require.NoError(t, err)
	require.Empty(t, s.Live.Unknown)
	relations, err := major.ParseRelations(transport.Result{Stdout: []byte(sh(major.RelationsProbe(s.Live.Upgrade, nil).Script))})
	require.NoError(t, err)
	v := verdict{Removals: major.SortRemovals(s.Live, relations), upgrade: s.Live.Upgrade}
	for _, o := range major.JudgeUpgrade(s.Live, relations, debs.Limits{}, nil) {
		v.refusal += o.Saw + "\n"
	}
	return v
}

// judgeLab is judge on a node of the lab, after a fault and a script.
func judgeLab(t *testing.T, fault lab.Fault, script string) (v verdict) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l, err := lab.New(lab.Spec{Hosts: []lab.HostSpec{{Name: "pve1", Address: "192.0.2.11", PVE: "8.4.21", Subscription: "pve1c-0123456789"}}})
		require.NoError(t, err)
		defer l.Close()
		if fault.Kind != "" {
			_, err := l.AddFault(fault)
			require.NoError(t, err)
		}
		sh := func(script string) string {
			var out, stderr strings.Builder
			status := l.Machine("pve1").Exec(t.Context(), machine.Proc{Argv: []string{"/bin/sh", "-c", script}, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &stderr})
			require.Zero(t, status, stderr.String())
			return out.String()
		}
		sh(script)
		v = judge(t, sh)
	})
	return v
}

const (
	switchDebian = "sed -i s/bookworm/trixie/ /etc/apt/sources.list && apt-get -qq update"
	switchAll    = "sed -i 's/bookworm/trixie/; s/quincy/squid/' /etc/apt/sources.list.d/*.list && " + switchDebian
)

const downloadRunbook = `
runbook "r" {
  hosts = host.pve1
  task "major_download" "fetch" {
    min_free_root = 0 # the hosts of these tests are small
    min_free_boot = 0
  }
}
`

// The expectations name no version of Debian's and no exact count, which its point releases change.
func TestMajorUpgradeWithDebiansLists(t *testing.T) {
	t.Parallel()
	n := newEight(t)
	// both returns the verdicts of the real apt and of the lab's, after the same script.
	both := func(t *testing.T, fault, script string) map[string]verdict {
		t.Helper()
		n.sh(script)
		return map[string]verdict{"apt": judge(t, n.sh), "lab": judgeLab(t, lab.Fault{Kind: fault, Target: "pve1"}, script)}
	}

	t.Run("new node", func(t *testing.T) {
		n.renew(t)
		all := both(t, "", switchAll)
		for who, v := range all {
			assert.Empty(t, v.refusal, who)
			assert.Empty(t, v.upgrade.KeptBack, who)
			assert.Subset(t, v.Replaced, []string{"libssl3", "libgnutls30", "libknet1"}, who)
			assert.Contains(t, v.Unneeded, "python3-distutils", who)
			assert.Subset(t, changeNames(v.upgrade.Installs), []string{"base-files", "openssh-server", "proxmox-ve", "proxmox-kernel-7.0", "libfuse3-4"}, who)
		}
		assert.InDelta(t, 550, len(all["apt"].upgrade.Installs), 100)
		assert.InDelta(t, 45, len(all["apt"].Replaced), 10)
		assert.Subset(t, all["apt"].Replaced, all["lab"].Replaced)
		assert.Subset(t, all["apt"].Unneeded, all["lab"].Unneeded)
	})

	t.Run("source of Proxmox left on bookworm", func(t *testing.T) {
		n.renew(t)
		for who, v := range both(t, "", switchDebian) {
			assert.Subset(t, v.Vital, []string{"proxmox-ve", "pve-manager", "pve-cluster", "qemu-server", "ifupdown2"}, who)
			assert.Contains(t, v.refusal, "pve-manager 8.4.21", who)
		}
	})

	t.Run("firmware of Debian, and a hold", func(t *testing.T) {
		n.renew(t)
		n.install(rivalFirmware)
		for who, v := range both(t, "apt-firmware", "apt-mark hold pve-qemu-kvm && "+switchAll) {
			assert.Equal(t, []string{rivalFirmware}, v.Manual, who)
			assert.Equal(t, []string{"proxmox-ve", "pve-manager", "pve-qemu-kvm", "qemu-server"}, v.upgrade.KeptBack, who)
			assert.Contains(t, v.refusal, rivalFirmware, who)
			assert.Contains(t, v.refusal, "kept back", who)
		}
	})

	t.Run("torn", func(t *testing.T) {
		n.renew(t)
		n.sh(switchAll)
		n.tear("perl-base")
		const broken = "dpkg --force-confold --configure -a 2>&1 | grep 'dependency problems' && apt-get -s dist-upgrade 2>&1 | grep 'Unmet dependencies'"
		n.sh(strings.Replace(broken, "dpkg", "dpkg --no-act", 1))
		cut := lab.Fault{Kind: "die", Target: "pve1", Phase: "apt:extract:perl-base"}
		for who, v := range map[string]verdict{"apt": judge(t, n.sh), "lab": judgeLab(t, cut, switchAll+"; apt-get -y dist-upgrade; "+broken)} {
			assert.Empty(t, v.refusal, who)
			assert.Subset(t, changeNames(v.upgrade.Installs), []string{"perl-base", "pve-manager"}, who)
		}
	})

	// Beside trixie, a source of bookworm can make apt remove proxmox-ve.
	t.Run("major_download leaves no source on bookworm", func(t *testing.T) {
		n.renew(t)
		n.sh("ln -s debian /srv/second; sed s/debian/second/ /etc/apt/sources.list >/etc/apt/sources.list.d/forgotten.list")
		const live = "grep -r . /etc/apt; ls /var/lib/apt/lists"
		before := n.sh(live)
		a := newAdmin(t, n.host)
		a.site([]*host{n.host}, downloadRunbook)
		a.pxrun("apply", "site.hcl", "--auto-approve").exits(0).says("python3-distutils")
		assert.NotContains(t, n.sh("ls "+major.StagingDir+"/lists"), "bookworm")
		assert.Equal(t, before, n.sh(live))
	})
}
