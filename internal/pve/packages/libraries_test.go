package packages

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyALibrarysSuccessorExcusesItsRemoval(t *testing.T) {
	for pair, excused := range map[string]bool{
		"libzfs6linux libzfs7linux":          true,
		"libssl3 libssl3t64":                 true,
		"libcurl3-gnutls libcurl3t64-gnutls": true,
		"libapt-pkg6.0t64 libapt-pkg7.0":     true,
		"libfuse3-3 libfuse3-4":              true,
		"libxml2 libxml2-16":                 true,
		"libzfs7linux libzfs6linux":          false,
		"libzfs6linux libzpool7linux":        false,
		"libx264-164 libx265-199":            false,
		"libfoo1-dev libfoo2":                false,
		"postgresql-15 postgresql-17":        false,
	} {
		old, next, _ := strings.Cut(pair, " ")
		s := State{Versions: map[string]string{old: "1"}}
		s.Upgrade = Simulation{Removes: []Change{{Name: old}}, Installs: []Change{{Name: next, To: "2"}}}
		require.Equal(t, excused, len(s.removals(Limits{})) == 0, pair)
	}
}

func TestCephsClientMayChangeItsRelease(t *testing.T) {
	s := State{Installed: map[string]string{"ceph-common": "19.2.3"}}
	s.Upgrade.Installs = []Change{{Name: "ceph-common", To: "20.2.0"}}
	require.Empty(t, s.jumps())
	s.Installed["ceph-osd"] = "19.2.3"
	require.Len(t, s.jumps(), 1)
}

func TestOneKernelMayBeOnHold(t *testing.T) {
	require.Empty(t, State{Held: []string{"proxmox-kernel-6.8.12-4-pve-signed"}}.holds(Limits{}))
	require.Len(t, State{Held: []string{"proxmox-kernel-6.8"}}.holds(Limits{}), 1)
}
