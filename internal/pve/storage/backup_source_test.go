package storage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/stretchr/testify/require"
)

func TestAShareIsMountedPrivatelyAndReadOnly(t *testing.T) {
	for _, tt := range []struct{ kind, options, want string }{
		{"nfs", "server=fd00::1,export=/a,options=rw", "/mnt/dump nfs rw,ro,fg,soft,retry=0,timeo=100,nolock [fd00::1]:/a"},
		{"cifs", "server=nas,share=a,subdir=/b,username=u,domain=d", "/mnt/dump cifs soft,username=u,domain=d,ro //nas/a/b"},
		{"cifs", "server=nas,share=a,content-dirs=backup=b", "/mnt/b cifs soft,username=guest,guest,ro //nas/a"},
		{"cephfs", "monhost=a;b,fs-name=f", "/mnt/dump ceph name=admin,fs=f,secretfile=/dev/stdin,ro a,b:/"},
	} {
		section := config.Section{Type: tt.kind, Values: config.ParseProperties(tt.options, "")}
		c, err := Source{Section: section, Password: secret.New("s3cret")}.listing()
		require.NoError(t, err)
		require.Equal(t, "unshare --mount --propagation slave sh -c "+listShare+" sh "+tt.want, strings.Join(c.Argv, " "))
	}
	_, err := Source{Section: config.Section{Type: "cephfs"}}.listing()
	require.Error(t, err, "the cluster's own Ceph is not there yet")
}

func TestARenamedArchiveIsNotDatedByItsInode(t *testing.T) {
	const (
		standard = "vzdump-qemu-100-2026_03_01-01_00_00.vma.zst"
		made     = 1772323200 // in a zone that is one hour ahead
		copied   = made + 99*86400
	)
	for file, later := range map[string]int64{
		"vzdump-qemu-100-2025_03_01-01_00_00-keep.vma.zst": 0,
		"vzdump-qemu-100-web-2026_03_02-01_00_00.vma":      86400,
		"vzdump-qemu-100-before the upgrade.vma.gz":        0,
	} {
		const entry = `{"volid":"nas:backup/%s","vmid":"100","size":"9","ctime":%d}`
		listed, err := ParseBackups(fmt.Appendf(nil, "["+entry+","+entry+"]", file, copied, standard, made))
		require.NoError(t, err)
		chosen, _ := Choose(listed, time.Time{}, false)
		require.Equal(t, made+later, chosen.Time.Unix(), file)
		require.Equal(t, chosen, Newest(listed)[100])

		folder := fmt.Sprintf("+0100\n\n9 %d %s\n9 %[1]d %[3]s\n9 1 %[3]s.notes\n", copied, file, standard)
		require.Equal(t, listed, parseArchives("nas", folder))
	}
}

func FuzzListsOfBackups(f *testing.F) {
	f.Add(`[{"volid":"a:backup/vzdump-lxc-100-x.tgz","vmid":"100","ctime":1e9,"size":2,"notes":7,"encrypted":1}]`)
	f.Add(`[{"volid":"a:backup/vm/7/x","vmid":-7,"ctime":1,"size":1e99,"verification":{"state":"ok"}},null]`)
	f.Add(`[{"backup-type":"ct","backup-id":"100","backup-time":1,"size":9,"files":[{"crypt-mode":"encrypt"}]}]`)
	f.Add("-0330\n/usr/share/zoneinfo/Europe/Berlin\n9 1 vzdump-openvz-100-2026_13_01-01_00_00.tar.lzo\n")
	f.Fuzz(func(t *testing.T, text string) {
		listed, _ := ParseBackups([]byte(text))
		snapshots, _ := Source{}.parseSnapshots([]byte(text))
		for _, all := range [][]Backup{listed, snapshots, parseArchives("a", text)} {
			Choose(all, time.Time{}, false)
			for _, b := range all {
				require.True(t, isGuestID(b.Guest))
				require.Contains(t, []string{"vm", "ct"}, b.Kind)
				require.GreaterOrEqual(t, b.Size, int64(0))
			}
		}
	})
}
