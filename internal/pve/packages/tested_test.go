package packages

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

// onEnterprise makes a host of lines "NAME SOURCE INSTALLED OFFERED". A new package has "-" as INSTALLED.
func onEnterprise(lines ...string) State {
	s := State{Versions: map[string]string{}, Sources: map[string]Source{}, Files: pve.SourceFiles{
		"/etc/apt/sources.list": "deb https://enterprise.proxmox.com/debian/pve trixie pve-enterprise\n" +
			"deb https://enterprise.proxmox.com/debian/ceph-squid trixie enterprise\n",
	}}
	for _, line := range lines {
		f := strings.Fields(line)
		c := Change{Name: f[0], From: strings.Trim(f[2], "-"), To: f[3], Origin: "Proxmox:stable"}
		if f[1] == "glibc" {
			c.Origin = "Debian:13.2/stable"
		}
		if c.From != "" {
			s.Versions[c.Name], s.Sources[c.Name] = c.From, Source{f[1], strings.TrimSuffix(c.From, "+b1")}
		}
		s.Upgrade.Installs = append(s.Upgrade.Installs, c)
	}
	return s
}

func TestTestedVersionsOnAnUnlikeHost(t *testing.T) {
	same, other := []string{"ceph-squid/enterprise", "pve-enterprise"}, []string{"pve-no-subscription"}
	ceph := onEnterprise("ceph-common ceph 19.1 19.3", "ceph-osd ceph 19.1 19.3")
	both := func(version string) Pins { return Pins{"ceph-common": version, "ceph-osd": version} }
	client := func(version string) Pins { return Pins{"ceph-common": version} }
	node := onEnterprise("pve-manager pve-manager 9.1 9.3")
	manager := func(version string) Pins { return Pins{"pve-manager": version} }
	for name, c := range map[string]struct {
		host                  State
		tested, sources, want Pins
		repositories          []string
		note                  string
	}{
		"daemons follow the client": {host: ceph, tested: client("19.2"), repositories: same, want: both("19.2")},
		"the record of an old run":  {host: ceph, tested: client("19.2"), want: both("19.2")},
		"daemons stay with it": {
			host: ceph, tested: client("19.1"), repositories: other, want: both("19.1"),
			note: "enable the repository ceph-squid",
		},
		"a client that is left behind": {
			host: ceph, tested: client("19.0"), repositories: other, want: both("19.3"), note: "cannot test 19.3",
		},
		"another Ceph release": {host: ceph, tested: client("20.1"), want: both("19.3"), note: "cannot test 19.3"},
		"no binary in common": {
			host: onEnterprise("tool src 1 3"), tested: Pins{"lib": "2"}, sources: Pins{"src": "2"},
			want: Pins{"lib": "2", "tool": "2"},
		},
		"a rebuild": {
			host: onEnterprise("lib src 1+b1 3", "tool src 1+b1 3"), tested: Pins{"lib": "2+b1"}, sources: Pins{"src": "2"},
			want: Pins{"lib": "2+b1", "tool": "2+b1"},
		},
		"a new binary": {
			host: onEnterprise("lib src 1 3", "new src - 3", "tool src 1 3"), tested: Pins{"lib": "2"},
			want: Pins{"lib": "2", "new": "2", "tool": "2"},
		},
		"a slower repository": {
			host: node, tested: manager("9.4"), repositories: other, want: manager("9.3"), note: "of these packages: pve-manager 9.3",
		},
		"a faster repository": {host: node, tested: manager("9.2"), repositories: other, want: manager("9.2")},
		"a late mirror":       {host: node, tested: manager("9.4"), repositories: same, want: manager("9.4")},
		"Debian is the same": {
			host: onEnterprise("libc6 glibc 1 2"), tested: Pins{"libc6": "3"}, repositories: other, want: Pins{"libc6": "3"},
		},
		"an older release": {host: node, tested: manager("8.4"), want: manager("9.3"), note: "a different release"},
		"a newer release":  {host: node, tested: manager("10.0"), want: manager("9.3"), note: "a different release"},
		"a major upgrade": {
			host: onEnterprise("pve-manager pve-manager 8.4 9.3"), tested: manager("9.2"), want: manager("9.2"),
		},
	} {
		tested := &Tested{Versions: c.tested, Sources: c.sources, Repositories: c.repositories, Kernels: []string{"6.17"}}
		s := c.host.Under(Constraints{Tested: tested})
		require.Equal(t, c.want, s.Pins(nil), name)
		notes := strings.Join(s.Terms.Tested.Notes, "\n")
		require.Contains(t, notes, c.note, name)
		require.Equal(t, c.note == "", notes == "", name)
	}
}

func TestOnlyAnotherRepositoryExcusesAnOlderKernel(t *testing.T) {
	tested := Tested{Kernels: []string{"6.17.4-1-pve"}}
	require.False(t, tested.allows("6.17.2-1-pve"))
	tested.OtherRepository = true
	require.True(t, tested.allows("6.17.2-1-pve"))
	require.False(t, tested.allows("6.17.9-1-pve"))
}
