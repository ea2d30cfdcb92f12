package inuse

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

// node has the answers of a node on which /home is a link, and /jail/home a bind mount of where it leads.
var node = map[string]string{
	"node": "pve1.example.org\n",
	"mounts": `21 1 8:1 / / rw - ext4 /dev/sda1 rw
22 21 0:40 / /etc/pve rw - fuse /dev/fuse rw
23 21 8:17 / /tank rw shared:1 - btrfs /dev/sdb1 rw
24 21 8:17 /home /jail/home rw - btrfs /dev/sdb1 rw
25 24 0:41 / /jail/home/bob/my\040share rw - nfs4 nas:/x rw
26 21 8:17 /home/cy/www /srv/www rw - btrfs /dev/sdb1 rw
27 21 0:42 / /mnt/free rw - tmpfs tmpfs rw
`,
	"accounts": "ann:x:1:1::/home/ann:/bin/sh\nkid:x:2:2::/tank/home/ann/kid:/bin/sh\nanna:x:3:3::/home/anna:/bin/sh\n",
	"tables": `/etc/fstab:LABEL="old\040data" /mnt/old ext4 noauto,journal_path=/dev/sdh 0 2 # was /dev/sdz
/etc/fstab:/dev/disk/by-id/ata-E-part1 /mnt/e xfs defaults
/etc/fstab:/dev/mapper/my--vg-data /mnt/lv xfs defaults
/etc/fstab:/mnt/e/a /mnt/a none bind
/etc/fstab://nas/x /mnt/win cifs credentials=/root/smb
/etc/fstab:PARTUUID=AB-01 none swap sw
/etc/crypttab:safe UUID=luks-1 /root/key luks
/proc/swaps:/var/swap file 1024 0 -2
/sys/block/loop3/loop/backing_file:/srv/a disk.img
`,
	"units": "/etc/systemd/system/u.mount:What=/dev/disk/by-uuid/unit-1\n/etc/systemd/system/u.mount:Where = /mnt/unit\n",
	"storages": "dir: local\n\tpath /var/lib/vz\n\tcontent-dirs iso=cds\n\ndir: far\n\tpath /mnt/free\n\tnodes pve2\n\n" +
		"lvm: thick\n\tvgname guests\n\ndir: linked\n\tpath /opt/l/store\n",
	"guests": `/etc/pve/local/lxc/100.conf:mp0: /srv/media,mp=/mnt/free
/etc/pve/local/lxc/101.conf:lxc.mount.entry = /srv/raw srv none bind 0 0
/etc/pve/local/qemu-server/102.conf:scsi1: file=/dev/disk/by-id/ata-G,size=1T
/etc/pve/mapping/directory.cfg:	map node=pve1,path=/srv/mapped
/etc/pve/mapping/directory.cfg:	map path=/mnt/free,node=pve2
`,
	"keys":    "tank\tnone\ntank/a\tfile:///mnt/stick/a key\ntank/b\tprompt\n",
	"exports": "/etc/exports:\"/nfs/a b\" *(ro)\n/etc/exports.d/zfs.exports:/mnt/free *(rw)\n",
	"groups":  "  /dev/sdk|my-vg\n  /dev/sdl|guests\n  /dev/sdm|my\n",
	"devices": `{"blockdevices": [{"path": "/dev/sdb1", "uuid": "both"}, {"path": "/dev/sdc", "uuid": "both"},
{"path": "/dev/sdd", "label": "old data"}, {"path": "/dev/sdf1", "partuuid": "ab-01"}, {"path": "/dev/sdi", "uuid": "luks-1"},
{"path": "/dev/sdj", "uuid": "unit-1"}, {"path": "/dev/sdz", "label": null}]}`,
}

func parsed(t *testing.T, failing ...string) *Host {
	t.Helper()
	answers := map[string]frame.Answer{}
	for name, text := range node {
		answers[name] = frame.Answer{Text: []byte(text)}
	}
	for _, name := range failing {
		answers[name] = frame.Answer{RC: 124}
	}
	h, err := parse(frame.Of(answers))
	require.NoError(t, err)
	h.links = map[string]string{
		"/home": "/tank/home", "/var/lib/vz/dump": "/mnt/backup/dump", "/opt/l": "../way/on/hop",
		"/way": "/mnt/between", "/mnt/between/on/hop": "/mnt/far/", "/loop": "loop",
		"/dev/disk/by-id/ata-E-part1": "/dev/sde1", "/dev/disk/by-id/ata-G": "/dev/sdg",
	}
	return h
}

func names(uses []Use) string {
	var all []string
	for _, u := range uses {
		all = append(all, u.Name)
	}
	return strings.Join(all, ", ")
}

func TestWhoUsesATree(t *testing.T) {
	h := parsed(t)
	for dir, want := range map[string]string{
		"/home/ann":            "account ann, account kid",
		"/home/bob":            "mount /jail/home/bob/my share",
		"/home/cy":             "mount /srv/www",
		"/home/an":             "",
		"/srv/media/dee":       "guest 100",
		"/var/lib/vz/cds/user": "storage local",
		"/var/lib/vz/user":     "",
		"/opt":                 "storage linked",
	} {
		require.Equal(t, want, names(h.OfTree(dir)), dir)
	}
}

func TestWhoUsesAFile(t *testing.T) {
	h := parsed(t)
	for name, want := range map[string]string{
		"/var/swap":                  "swap /var/swap",
		"/srv/a disk.img":            "loop loop3",
		"/root/key":                  "crypt safe",
		"/mnt/stick/a key":           "key tank/a",
		"/root/smb":                  "mount /mnt/win",
		"/mnt/unit":                  "mount /mnt/unit",
		"/opt/l":                     "storage linked",
		"/way":                       "storage linked",
		"/mnt/between/on/hop":        "storage linked",
		"/loop/f":                    "",
		"/home":                      "account ann, account anna",
		"/srv/mapped":                "mapping /srv/mapped",
		"/srv/raw":                   "guest 101",
		"/var/lib/vz/images/1/d.raw": "storage local",
		"/var/lib/vz/cds/old.iso":    "",
		"/srv/media/film":            "",
		"/home/ann/notes":            "",
	} {
		require.Equal(t, want, names(h.OfFile(name)), name)
	}
}

func TestWhoUsesAMount(t *testing.T) {
	h := parsed(t)
	for point, want := range map[string]string{
		"/mnt/backup":          "storage local",
		"/var/lib/vz/images/7": "storage local",
		"/mnt/between":         "storage linked",
		"/mnt/stick":           "key tank/a",
		"/nfs":                 "export /nfs/a b",
		"/mnt/e":               "mount /mnt/a",
		"/srv/media/films":     "guest 100",
		"/jail/home":           "mount /jail/home/bob/my share",
		"/tank":                "mount /jail/home, mount /srv/www, account ann, account kid, account anna",
		"/srv/www":             "",
		"/mnt/free":            "",
	} {
		require.Equal(t, want, names(h.OfMount(point)), point)
	}
}

func TestWhoUsesADisk(t *testing.T) {
	h := parsed(t)
	for name, want := range map[string]string{
		"sdc": "mount /tank, mount /jail/home, mount /srv/www", "sdd": "mount /mnt/old", "sde": "mount /mnt/e",
		"sdf": "swap PARTUUID=AB-01", "sdg": "guest 102", "sdh": "mount /mnt/old", "sdi": "crypt safe", "sdj": "mount /mnt/unit",
		"sdk": "mount /mnt/lv", "sdl": "storage thick", "sdm": "", "sdz": "",
	} {
		d := &ceph.Disk{Path: "/dev/" + name, Kernel: name, Below: []ceph.Disk{{Path: "/dev/" + name + "1", Kernel: name + "1"}}}
		if name == "sdc" {
			d.UUID = "both"
		}
		require.Equal(t, want, names(h.OfDisk(d)), name)
	}
}

func TestWhatCannotBeReadCountsAsAUse(t *testing.T) {
	h := parsed(t, "storages")
	require.Equal(t, "unknown", names(h.OfFile("/srv/x")))
	require.Equal(t, "unknown", names(h.OfTree("/srv/x")))
	require.Equal(t, "unknown", names(h.OfMount("/mnt/free")))
	require.Equal(t, "unknown", names(h.OfDisk(&ceph.Disk{Path: "/dev/sdz"})))
	require.Empty(t, h.OfFile("/etc/pve/stray"))
	require.Equal(t, "key unknown", names(parsed(t, "keys").OfKey("/srv/x")))
	_, err := parse(frame.Of(nil))
	require.ErrorContains(t, err, "reading mounts failed")
}

func TestSharesOfOneServerDoNotUseEachOther(t *testing.T) {
	h := &Host{}
	h.addMounts(`21 1 8:1 / / rw - ext4 /dev/sda1 rw
30 21 0:50 / /mnt/a rw - nfs4 nas:/export/a rw
31 21 0:50 / /mnt/b rw - nfs4 nas:/export/b rw
32 21 0:50 / /mnt/again rw - nfs4 nas:/export/a rw
`)
	h.addAccounts("ann:x:1:1::/mnt/a/ann:/bin/sh")
	require.Equal(t, "account ann", names(h.OfMount("/mnt/a")))
	require.Empty(t, h.OfTree("/mnt/b/ann"))
	require.Equal(t, "account ann", names(h.OfTree("/mnt/again/ann")))
}
