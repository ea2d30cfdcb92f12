package storage

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/stretchr/testify/require"
)

func TestWhichOptionsAMountLacks(t *testing.T) {
	const nfs = "rw,relatime,vers=4.2,rsize=65536,hard,proto=tcp6,timeo=600"
	for _, tt := range []struct{ kind, listed, options, want string }{
		{"nfs", nfs, "nfsvers=4,rsize=1048576,proto=tcp,intr,_netdev,nconnect=1", ""},
		{"nfs", nfs, "vers=4.1,soft,nconnect=4", "nconnect=4 soft vers=4.1"},
		{"nfs", nfs, "ro,noatime,rsize=8192", "ro noatime rsize=8192"},
		{"nfs", "ro,soft", "", "rw hard"},
		{"cifs", "rw,vers=3.1.1,soft", "vers=3.11", ""},
		{"cifs", "rw,vers=3.1.1,soft,cache=strict", "cache=none", "cache=none"},
		{"cephfs", "rw,relatime", "noatime", "noatime"},
	} {
		s := config.Section{ID: "nas", Type: tt.kind, Values: map[string]string{"options": tt.options}}
		require.Equal(t, tt.want, strings.Join(missingOptions(s, "x /mnt/pve/nas any "+tt.listed+" 0 0\n"), " "))
		require.Empty(t, missingOptions(s, "x /mnt/pve/other any "+tt.listed+" 0 0\n"))
	}
}

func TestNewMountOptionsArePending(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target, m := labTarget(t, 1), storageModule()
		target.Converge(m, nas+`mount_options = "vers=3,soft"`)
		require.Empty(t, target.Warnings())
		target.Converge(m, nas+`mount_options = "vers=4.2"`)
		said := strings.Join(target.Warnings(), "\n")
		require.Contains(t, said, "the change of mount_options is pending")
		require.Contains(t, said, "still mounted without hard,vers=4.2")
	})
}

func TestAMisspeltNamespaceFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target, m := labTarget(t, 1), storageModule()
		const right, wrong = backupServer + `namespace = "site/prod"`, backupServer + `namespace = "site/prdo"`
		changes, err := target.Plan(m, wrong)
		require.NoError(t, err)
		require.ErrorIs(t, target.Apply(changes), errNamespace)
		require.Empty(t, target.Converge(m, wrong))
		require.Contains(t, strings.Join(target.Warnings(), "\n"), "refuses to list the namespace site/prdo")

		target.Converge(m, right)
		changes, err = target.Plan(m, wrong)
		require.NoError(t, err)
		require.ErrorContains(t, target.Apply(changes), "was reverted")
		require.Empty(t, target.Converge(m, right))
	})
}
