package storage

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/stretchr/testify/require"
)

const (
	lunWWID   = "36001405aaaaaaaaaaaaaaaaaaaaaaaaa"
	otherWWID = "36001405bbbbbbbbbbbbbbbbbbbbbbbbb"
)

func wwidsTask(wwids ...string) string { return `wwids = ["` + strings.Join(wwids, `", "`) + "\"]\n" }

func TestMultipathArguments(t *testing.T) {
	for src, want := range map[string]string{
		wwidsTask(".*"): "is not a WWID", wwidsTask("-F"): "is not a WWID", wwidsTask(lunWWID, lunWWID): "listed twice",
	} {
		_, problems := testkit.TryArgs(t, multipath(), src)
		require.Contains(t, strings.Join(problems, "\n"), want, src)
	}
}

func TestWhatMultipathLacks(t *testing.T) {
	const unit = "Id=multipathd.service\nLoadState=loaded\nActiveState=active\nUnitFileState=%s\n"
	setup := multipathSetup{multipathArgs: multipathArgs{WWIDs: []string{"3a"}, Paths: 2}}
	loaded := setup.file()
	for _, c := range []struct{ enabled, loaded, paths, want string }{
		{"enabled", loaded, "3a|active|ready\n3a|active|ready\n", ""},
		{"enabled", loaded, "3a|active|ready\n3a|active|ghost\n", ""},
		{"enabled", loaded, "3a|active|ready\n3a|failed|faulty\n3b|active|ready\n", "3a has 1 of 2 active paths"},
		{"enabled", loaded, "3a|active|i/o pending\n3a|undef|undef\n", "3a has 0 of 2 active paths"},
		{"enabled", "blacklist {\n}\n", "3a|active|ready\n3a|active|ready\n", "multipathd has not loaded " + multipathConf},
		{"disabled", loaded, "3a|active|ready\n3a|active|ready\n", "multipathd is not running or not enabled"},
	} {
		n := &nodeDisks{answers: map[string]string{"unit": fmt.Sprintf(unit, c.enabled), "loaded": c.loaded, "paths": c.paths}}
		require.Equal(t, c.want, strings.Join(n.multipathLacks(setup), "; "))
	}
}

func TestMultipath(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const busy = "36001405ccccccccccccccccccccccccc"
		target, m := diskTarget(t,
			disk.Spec{LUN: lunWWID}, disk.Spec{LUN: lunWWID}, disk.Spec{LUN: otherWWID}, disk.Spec{LUN: otherWWID},
			disk.Spec{LUN: busy, Content: "mounted"},
		), multipath()
		local := "3" + strings.TrimSpace(target.Must("pve1", "lsblk -dno WWN /dev/sda"))[2:]
		refuses(t, target, m, wwidsTask(local), "attached by sata")
		refuses(t, target, m, wwidsTask(busy), "is used over the single path /dev/sdf")

		target.Must("pve1", "rm -f /etc/apt/sources.list.d/*enterprise* /etc/apt/sources.list.d/ceph*")
		done := target.Converge(m, wwidsTask(lunWWID, otherWWID))
		require.Len(t, done, 3)
		require.Equal(t, "write "+multipathConf, done[0], "before the daemon starts")

		refuses(t, target, m, wwidsTask(lunWWID), "a multipath device for "+otherWWID)
		own := "blacklist_exceptions {\n\twwid \"^36001405b\"\n}\n"
		target.Must("pve1", "printf '"+own+"' >/etc/multipath.conf")
		require.Len(t, target.Converge(m, wwidsTask(lunWWID)), 2)
		require.Equal(t, own, target.Must("pve1", "cat /etc/multipath.conf"))
		require.Contains(t, target.Must("pve1", "lsblk /dev/sdd"), otherWWID)

		target.Must("pve1", "systemctl disable --now multipathd")
		require.Len(t, target.Converge(m, wwidsTask(lunWWID)), 1)

		changes, err := target.Plan(m, wwidsTask(lunWWID)+"paths = 3")
		require.NoError(t, err)
		require.ErrorContains(t, target.Apply(changes), lunWWID+" has 2 of 3 active paths")
	})
}

func TestWithoutABlacklistMultipathMustBeStrict(t *testing.T) {
	for mode, refusals := range map[string]int{"strict": 0, "greedy": 1} {
		n := &nodeDisks{Node: &ceph.Node{}, answers: map[string]string{"configuration": "defaults {\n\tfind_multipaths \"" + mode + "\"\n}\n"}}
		require.Len(t, n.multipathRefusals(multipathSetup{shared: true}, false), refusals, mode)
		require.Empty(t, n.multipathRefusals(multipathSetup{}, false), mode)
	}
}
