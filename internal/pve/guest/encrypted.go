package guest

import "cmp"

// Before version sendsEncrypted, the storage library cannot send an encrypted ZFS dataset, and stores a received one without
// encryption (libpve-storage-perl 9.1.7, ZFSPoolPlugin.pm, volume_export and volume_import; 8.3.8 lacks the fix).
const (
	storageLibrary = "libpve-storage-perl"
	sendsEncrypted = "9.1.3"
)

// encryptionScript lists the datasets only if one is encrypted, because that takes time. ZFS can hang on a suspended pool.
const encryptionScript = `[ -e /sys/module/zfs ] && ! grep -qs SUSPENDED /proc/spl/kstat/zfs/*/state || exit 0
zpool get -H -o value feature@encryption | grep -q active || exit 0
zfs list -H -o name,encryption`

// checkEncryption looks at a volume in a ZFS pool that the move sends as a stream.
func (d *decision) checkEncryption(v Volume, pool string) {
	from, to := d.s.Nodes[d.g.Node], d.s.Nodes[d.to]
	if from == nil || to == nil {
		return // it was not asked
	}
	isEncrypted := cmp.Or(from.encryption[pool+"/"+v.Name()], from.encryption[pool], "off") != "off"
	if isEncrypted && (before(from.storageVersion, sendsEncrypted) || before(to.storageVersion, sendsEncrypted)) {
		d.no(StorageKind, v.File+" is an encrypted ZFS dataset, which Proxmox VE migrates only from libpve-storage-perl 9.1.3 on",
			"libpve-storage-perl 9.1.3 or later on both nodes", "dpkg-query -W libpve-storage-perl; zfs get -r encryption "+pool,
			"shut the guest down for the update of both nodes, or move the disk to another storage first with a move_disk task")
	}
}
