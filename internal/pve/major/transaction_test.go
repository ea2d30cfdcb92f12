package major

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/require"
)

// upgradeOf makes a state from changes "name,from,to".
func upgradeOf(changes string) packages.State {
	s := packages.State{Versions: map[string]string{}}
	for word := range strings.FieldsSeq(changes) {
		f := strings.Split(word, ",")
		c := packages.Change{Name: f[0], From: f[1], To: f[2]}
		s.Versions[c.Name] = c.From
		if c.To == "" {
			s.Upgrade.Removes = append(s.Upgrade.Removes, c)
		} else {
			s.Upgrade.Installs = append(s.Upgrade.Installs, c)
		}
	}
	return s
}

func TestRemovalsByKind(t *testing.T) {
	s := upgradeOf("libssl3,3, libssl3t64,,3 libperl5.36,5, libperl5.40,,5 old,1, alias,1, split,2, new,,1 helper,1, postgresql-15,15, postgresql-17,,17 lxcfs,6, python3-lib2to3,3,")
	r := relationsOf("helper lxcfs", "Package: new\nReplaces: old (<= 1), split (<< 2), lxcfs\nProvides: alias (= 7)\n")
	require.Equal(t, Removals{
		Vital: []string{"lxcfs"}, Replaced: []string{"libssl3", "libperl5.36", "old", "alias"}, Unneeded: []string{"helper", "python3-lib2to3"}, Manual: []string{"split", "postgresql-15"},
	}, SortRemovals(s, r))
}

func TestJudgeUpgrade(t *testing.T) {
	const kernel = "proxmox-kernel-7.0.14-3-pve-signed,,7.0.14-3 "
	r := relationsOf("", "Package: pve-firmware\nVersion: 3.18\nConflicts: firmware-realtek, firmware-absent\nPackage: agent\nBreaks: pve-firmware (>= 3.17)\n")
	l := packages.Limits{Removals: []string{"megacli", "pve-firmware"}}
	require.Empty(t, JudgeUpgrade(upgradeOf(kernel+"pve-manager,8.4.21,9.3.1 megacli,1,"), r, l, nil))
	for changes, want := range map[string]string{
		"pve-firmware,3.16, firmware-realtek,1,2":     "apt would remove pve-firmware; firmware-realtek conflicts with pve-firmware",
		"pve-firmware,3.16, agent,1,2":                "agent conflicts with pve-firmware",
		"proxmox-ve,8.4.0,":                           "offer only proxmox-ve 8.4.0",
		kernel + "storcli,1,":                         "nothing replaces: storcli",
		kernel + "qemu-server,8.4.5,9.0.16":           "older than 9.0.21",
		kernel + "pve-manager,8.4.21,10.0.3":          "which belongs to a later release",
		kernel + "ceph-osd,18.2.7,19.2.6":             "ceph_upgrade",
		"proxmox-kernel-6.14.8-2-bpo12-pve,,6.14.8-2": "no kernel 6.14",
	} {
		got := JudgeUpgrade(upgradeOf(changes), r, l, nil)
		require.Len(t, got, 1, changes)
		require.Contains(t, got[0].Saw, want)
	}
}

func TestPackageFindings(t *testing.T) {
	findings, err := packageFindings(answersOf8(
		"installed", "openssh-server 1:9.2p1-2+deb12u6 installed\nqemu-server 8.4.1 installed\nfirmware-bnx2 1 unpacked\nmegacli 8 installed\n",
		"files", "/etc/apt/sources.list:deb http://a.example bookworm main", "held", "lxcfs\nvim\n", "default_release", `APT::Default-Release "bookworm";`,
		"origins", " 500 http://d bookworm/main amd64 Packages\n release o=Debian,n=bookworm\n 500 http://p bookworm/pvetest amd64 Packages\n release o=Proxmox,n=bookworm\n",
		"pins", "/etc/apt/preferences.d/zfs:Pin: version 2.2*\n/etc/apt/preferences.d/zfs.bak:Pin: version 2.1*\n",
		"obsolete", "Listing...\nmegacli/now 8 all [installed,local]\n", "free", "/dev/sda1 9000 8000 1000 89% /",
	))
	require.NoError(t, err)
	got := map[string]Kind{}
	for _, f := range findings {
		got[f.Name] = f.Kind
	}
	require.Equal(t, map[string]Kind{
		"package:openssh-server": Blocker, "package:qemu-server": Blocker, "dpkg": Blocker, "hold:lxcfs": Blocker, "apt:default-release": Blocker,
		"hold:vim": Decision, "firmware:firmware-bnx2": Decision, "pin:zfs": Decision, "space:root": Decision, "repositories:foreign": Note, "packages:foreign": Note,
	}, got)
}
