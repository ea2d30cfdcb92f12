package storage

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// CheckSend returns what zfs send says if a node cannot export a volume with a snapshot. The storage library sends the properties
// too, and asks ZFS to leave out the encryption only since 9.1.3 (ZFSPoolPlugin.pm, volume_export).
func (w *World) CheckSend(node, volid, snapshot string) error {
	n := w.node(node)
	id, name, _ := strings.Cut(volid, ":")
	s, _ := readConfig(n.n.Machine().FS.View).enabled(id, node)
	library, _ := n.n.Machine().Installed("libpve-storage-perl")
	if s.Type != "zfspool" || machine.CompareVersions(library.Version, "9.1.3") >= 0 {
		return nil
	}
	dataset := s.Values["pool"] + "/" + name
	w.mu.Lock()
	defer w.mu.Unlock()
	if n.zfsSets.encryptionRoot(dataset) == "" {
		return nil
	}
	return fmt.Errorf("cannot send %s@%s: encrypted dataset %[1]s may not be sent with properties without the raw flag", dataset, snapshot)
}

// hasEncryption reports whether a pool has an encrypted data set.
func (all zfsSets) hasEncryption(pool string) bool {
	for name := range all {
		if strings.HasPrefix(name+"/", pool+"/") && all.encryptionRoot(name) != "" {
			return true
		}
	}
	return false
}
