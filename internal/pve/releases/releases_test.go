package releases

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the manual's list")

func TestRowsAreConsistent(t *testing.T) {
	for _, table := range []Table{PVE, Ceph} {
		for i, r := range table {
			require.Equal(t, table[0].Major+i, r.Major)
			if r.End != "" {
				_, err := time.Parse(time.DateOnly, r.End)
				require.NoError(t, err)
			}
		}
	}
	require.IsIncreasing(t, Ceph.Names(), "releases are compared by name")
	for _, r := range Ceph[1:] {
		require.NotEmpty(t, r.Since)
		require.Regexp(t, fmt.Sprintf(`^%d\.|^$`, r.Major-1), r.From)
	}
}

const page = `# Releases of Proxmox VE and Ceph

<!-- Generated from internal/pve/releases by make generate. -->

pxrun knows these releases. [Status](status.md) warns from 90 days before the support of an installed release ends. For a newer release, update pxrun.

| Proxmox VE | Debian | end of support | Ceph | Ceph on arm64 |
|---|---|---|---|---|
%s
| Ceph | name | end of support | minimum pve-manager | minimum version to upgrade from |
|---|---|---|---|---|
%s
The dates come from [Proxmox's FAQ](https://pve.proxmox.com/wiki/FAQ), which names the month,
and from [Ceph's estimates](https://docs.ceph.com/en/latest/releases/).
Upgrade [Proxmox VE](../guides/major-upgrade.md) and [Ceph](../guides/ceph.md#upgrade-ceph-to-its-next-release) one release at a time.

## Proxmox VE 9.3

Support for 9.3 follows Proxmox's sources and changelogs. [The uid and the content types were tested on real programs](../proved.md#upgrades),
and the rest only on the lab or with written answers.

- A guest gets a uid, and then cannot move to a pve-manager before 9.2.33. pxrun removes the uid for a rollback, and refuses other such migrations.
- pxrun respects every reason that the migration check gives, also for containers, and recognises HA migrations with options.
- pxrun's notifications bypass the new queue.
- pxrun knows the content types vm-vol, vm-state and ct-vol. It leaves an unknown type to Proxmox VE, and warns.
- pxrun installs Ceph 21 and restarts its daemons, but does not upgrade to it.

An unknown lock or HA state stops a drain. A storage of an unknown type counts as local, unless Proxmox VE reports it as shared.
`

func TestManualListsTheReleases(t *testing.T) {
	const path, open = "../../../docs/reference/releases.md", "not announced"
	var pve, ceph strings.Builder
	for _, r := range PVE {
		fmt.Fprintf(&pve, "| %d | %s | %s | %s | %s |\n", r.Major, r.Name, cmp.Or(r.End, open),
			strings.Join(CephOn(r.Major, false), ", "), strings.Join(CephOn(r.Major, true), ", "))
	}
	for _, r := range Ceph {
		fmt.Fprintf(&ceph, "| %d | `%s` | %s | %s | %s |\n", r.Major, r.Name, cmp.Or(r.End, open), r.Since, cmp.Or(r.From, "no upgrade by pxrun"))
	}
	want := fmt.Sprintf(page, &pve, &ceph)
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(want), 0o600))
	}
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, want, string(got), "run make generate")
}
