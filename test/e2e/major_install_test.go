//go:build e2e

package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// twoReleases builds mirrors of two releases from stand-in packages, and leaves dpkg with only those of the first. pve-manager 9
// kills dpkg while it is unpacked, as long as /run/crash exists.
const twoReleases = `set -e
pkg() { # repository suite name version [field]
	mkdir -p /tmp/p/DEBIAN /srv/$1/pool/$2
	printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: Nobody <nobody@example.org>\nDescription: stand-in\n%b\n' $3 $4 "$5" >/tmp/p/DEBIAN/control
	dpkg-deb -Znone -b /tmp/p /srv/$1/pool/$2 >/dev/null
	rm -r /tmp/p
}
put() { mkdir -p "$(dirname /tmp/p/$1)"; printf '%b\n' "$2" >/tmp/p/$1; chmod 755 /tmp/p/$1; }
index() { # repository suite component origin
	cd /srv/$1
	d=dists/$2/$3/binary-$(dpkg --print-architecture)
	mkdir -p $d
	apt-ftparchive packages pool/$2 >$d/Packages
	apt-ftparchive -o APT::FTPArchive::Release::Origin=$4 -o APT::FTPArchive::Release::Codename=$2 release dists/$2 >/tmp/Release
	mv /tmp/Release dists/$2/
}
put usr/lib/os-release VERSION_CODENAME=bookworm
pkg debian bookworm base-files 12.4
pkg debian bookworm libold1 1
pkg debian bookworm agent 1 'Depends: base-files (<< 13)'
pkg pve bookworm pve-manager 8.4.21 'Depends: libold1, base-files (<< 13)'
put usr/lib/os-release VERSION_CODENAME=trixie
pkg debian trixie base-files 13.8 'Breaks: agent'
pkg ceph-squid trixie libnew2 2 'Replaces: libold1\nBreaks: libold1'
put boot/vmlinuz-7.0.1-1-pve x; put boot/initrd.img-7.0.1-1-pve x
pkg pve trixie proxmox-kernel-7.0.1-1-pve 7.0.1-1
put DEBIAN/preinst '#!/bin/sh\n[ ! -e /run/crash ] || kill -9 $PPID'
put etc/apt/sources.list.d/pve-enterprise.sources 'Types: deb\nURIs: https://enterprise.proxmox.com/debian/pve\nSuites: trixie\nComponents: pve-enterprise'
pkg pve trixie pve-manager 9.3.1 'Depends: libnew2, base-files (>= 13), proxmox-kernel-7.0.1-1-pve'
for suite in bookworm trixie; do index debian $suite main Debian; index pve $suite pve-no-subscription Proxmox; done
index ceph-squid trixie no-subscription Proxmox
printf 'deb [trusted=yes] file:/srv/debian bookworm main\ndeb [trusted=yes] copy:/srv/pve bookworm pve-no-subscription\n' >/etc/apt/sources.list
rm -rf /var/lib/dpkg /etc/apt/apt.conf.d/*
mkdir -p /boot /var/lib/dpkg/info /var/lib/dpkg/updates
touch /var/lib/dpkg/status
apt-get -qq update
apt-get -qq install pve-manager libold1 agent
`

// unfinished is what node_healthy, status and release make of the host's dpkg.
func (h *host) unfinished() major.Unfinished {
	h.t.Helper()
	u, err := major.ParseUnfinished(frame.Answer{Text: []byte(h.sh(major.UnfinishedRead.Command))})
	require.NoError(h.t, err)
	return u
}

func TestMajorInstallWithRealApt(t *testing.T) {
	t.Parallel()
	h, a := debian(t)
	h.sh(twoReleases)
	task := func(module, args string) {
		a.site([]*host{h}, "runbook \"r\" {\nhosts = host.app\ntask \""+module+"\" \"nine\" {\nmin_free_root = 1\nmin_free_boot = 1\n"+args+"\n}\n}\n")
	}
	apply := func() result { return a.pxrun("apply", "site.hcl", "--auto-approve") }
	const allowed, sources = `allow_removals = ["agent"]`, "grep -rH '' /etc/apt/sources.list*"
	before := h.sh(sources)

	task("major_download", "")
	h.write("/etc/apt/preferences", "Package: libnew2\nPin: version *\nPin-Priority: -1\n")
	apply().says("refused", "pve-manager")
	h.sh("rm /etc/apt/preferences")
	apply().says(allowed)
	task("major_download", allowed)
	a.apply()
	require.Equal(t, before, h.sh(sources))

	task("major_install", allowed)
	h.write("/etc/apt/apt.conf.d/veto", `DPkg::Pre-Invoke { "false"; };`)
	apply().says("no package is left half installed")
	require.Zero(t, h.unfinished())
	a.pxrun("release", "--all").exits(0)
	require.Equal(t, before, h.sh(sources))

	h.sh("rm /etc/apt/apt.conf.d/veto; touch /run/crash")
	apply().says("pve-manager (half-installed)")
	require.Equal(t, major.Torn, h.unfinished().Stage)
	require.Contains(t, h.unfinished().Packages, "pve-manager")
	h.sh("rm /run/crash")
	a.apply()
	require.Contains(t, h.sh("dpkg-query -W pve-manager"), "9.3.1")
	require.NotEqual(t, major.Torn, h.unfinished().Stage)
	require.Empty(t, h.unfinished().Packages)
	h.sh(`[ -z "$(dpkg --audit)" ] && [ ! -e /var/cache/pxrun-major ] && grep 'Enabled: false' /etc/apt/sources.list.d/pve-enterprise.sources`)
}
