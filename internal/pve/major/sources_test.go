package major

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/require"
)

const (
	mirrorOf8 = "deb http://m.example/debian bookworm main contrib\n"
	freeOf8   = "deb http://download.proxmox.com/debian/pve bookworm pve-no-subscription\n"
	paidOf8   = "deb https://enterprise.proxmox.com/debian/pve bookworm pve-enterprise\ndeb https://enterprise.proxmox.com/debian/ceph-quincy bookworm enterprise\n"
	mirrorOf9 = "http://m.example/debian trixie main contrib\n"
	freeOf9   = "http://download.proxmox.com/debian/pve trixie pve-no-subscription\nhttp://download.proxmox.com/debian/ceph-squid trixie no-subscription\n"
	paidOf9   = "https://enterprise.proxmox.com/debian/pve trixie pve-enterprise\nhttps://enterprise.proxmox.com/debian/ceph-squid trixie enterprise\n"
)

func TestNewSources(t *testing.T) {
	for name, c := range map[string]struct {
		state           packages.State
		choices         SourceChoices
		list, want, has string
		disabled        int
	}{
		"subscribed":           {state: packages.State{Subscribed: true}, list: mirrorOf8 + paidOf8, want: mirrorOf9 + paidOf9},
		"forgotten enterprise": {list: mirrorOf8 + paidOf8 + freeOf8, want: mirrorOf9 + freeOf9},
		"another channel":      {choices: SourceChoices{Channel: "enterprise"}, list: mirrorOf8 + freeOf8, want: mirrorOf9 + paidOf9},
		"Debian's servers": {
			list: freeOf8 + "deb http://ftp.de.debian.org/debian bookworm main\ndeb http://security.debian.org bookworm-security main\ndeb http://deb.debian.org/debian bookworm-backports main\n", disabled: 1,
			want: freeOf9 + "http://ftp.de.debian.org/debian trixie trixie-updates main contrib non-free-firmware\nhttp://security.debian.org/debian-security trixie-security main contrib non-free-firmware\n",
		},
		"mirror with a key and a login": {
			list: mirrorOf8 + "deb [ arch=amd64 signed-by=/k.gpg ] http://u:p@m.example/pve bookworm pvetest\n",
			want: mirrorOf9 + "http://m.example/pve trixie pve-test\nhttp://m.example/ceph-squid trixie test\n",
			has:  "u:p@m.example/pve\nSuites: trixie\nComponents: pve-test\nArchitectures: amd64\nSigned-By: /k.gpg\n",
		},
		"a third party with Debian's layout": {
			list: "deb http://raid.example/tools bookworm main contrib\n" + mirrorOf8 + freeOf8, want: mirrorOf9 + freeOf9, disabled: 1,
		},
		"archives": {
			list: "deb http://archive.debian.org/debian bookworm main\ndeb http://archive.debian.org/debian-security bookworm-security main\n" +
				"deb http://archive.proxmox.com/debian/pve bookworm pve-no-subscription\n",
			want: freeOf9 + "http://deb.debian.org/debian trixie trixie-updates main contrib non-free-firmware\n" +
				"http://deb.debian.org/debian-security trixie-security main contrib non-free-firmware\n",
		},
		"a mirror at any path": {
			list: "deb http://m.example/os bookworm main contrib\n" + freeOf8, want: "http://m.example/os trixie main contrib\n" + freeOf9,
		},
		"mirror by release": {choices: SourceChoices{Mirrors: map[string]string{"file:/12": "file:/13"}}, list: freeOf8 + "deb file:///12 bookworm main\n", want: freeOf9 + "file:/13 trixie main\n"},
		"third parties": {
			choices: SourceChoices{Keep: []string{"http://b.example"}}, list: "deb http://a.example/debian bookworm main\n" + mirrorOf8 + "deb http://b.example any main\n" + freeOf8,
			want: mirrorOf9 + freeOf9 + "http://b.example any main\n", disabled: 1,
		},
		"Backup Server": {
			state: packages.State{Versions: map[string]string{backupServer: "3.4.2"}}, list: mirrorOf8 + freeOf8,
			want: mirrorOf9 + freeOf9 + "http://download.proxmox.com/debian/pbs trixie pbs-no-subscription\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.state.Files = pve.SourceFiles{"/etc/apt/sources.list": c.list}
			got, err := NewSources(c.state, c.choices)
			require.NoError(t, err)
			require.ElementsMatch(t, strings.Split(c.want, "\n"), strings.Split(DescribeSources(got.Files), "\n"))
			require.Len(t, got.Disabled, c.disabled)
			require.Contains(t, got.Files[sourcesDir+"proxmox.sources"], c.has)
			require.Empty(t, StrayEnterpriseFixes(got.Files))

			c.state.Files = got.Files
			again, err := NewSources(c.state, c.choices)
			require.NoError(t, err)
			require.Equal(t, got.Files, again.Files)
		})
	}
}

func FuzzNewSources(f *testing.F) {
	f.Add(mirrorOf8+paidOf8, "Types: deb\nURIs: http://m.example/pve\nSuites: bookworm\nComponents: pvetest\nSigned-By:\n key\n")
	f.Fuzz(func(t *testing.T, list, stanzas string) {
		got, err := NewSources(packages.State{Files: pve.SourceFiles{"/etc/apt/sources.list": list, sourcesDir + "debian.sources": stanzas}}, SourceChoices{})
		if err == nil {
			require.Contains(t, got.Files, sourcesDir+"ceph.sources")
		}
	})
}

func TestLostFilters(t *testing.T) {
	const before = "devices {\n\tglobal_filter = [ \"r|/dev/sd[bc]|\", # SAN\n\t\t\"r|/dev/zd.*|\" ]\n\tdir = \"/dev\"\n}\n"
	require.Empty(t, lostFilters(before, `global_filter=["r|/dev/sd[bc]|","r|/dev/zd.*|","r|/dev/nbd.*|"]`))
	require.Equal(t, []string{`"r|/dev/zd.*|"`}, lostFilters(before, "global_filter=[\"r|/dev/sd[bc]|\"]\n# global_filter=[\"r|/dev/zd.*|\"]"))
}
