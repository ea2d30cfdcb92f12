package packages

import (
	"cmp"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
)

const storageLibrary = "libpve-storage-perl"

// JudgeLibrary says why a node with these packages could not use RBD storages with a version of Ceph's client. 20.2.4 has dropped
// the option auth_supported, which libpve-storage-perl 9.1.7 still sets for each of them.
func JudgeLibrary(installed map[string]string, offered string) *module.Diagnosis {
	const lastBroken = "9.1.7"
	library := installed[storageLibrary]
	if library == "" || pve.CompareVersions(library, lastBroken) > 0 || pve.CompareVersions(offered, "20.2.4") < 0 {
		return nil
	}
	return &module.Diagnosis{
		Saw:  fmt.Sprintf("libpve-storage-perl %s cannot use RBD storages with the client of Ceph %s", library, offered),
		Want: "a libpve-storage-perl newer than " + lastBroken,
		Look: "apt-cache policy libpve-storage-perl",
		Fix:  "pxrun release; check that the Proxmox VE repository is up to date; then pxrun apply rolling_upgrade",
	}
}

// rbdClient objects to an update of Ceph's client that would break the node's RBD storages.
func (s State) rbdClient() Objections {
	client, _ := s.Upgrade.Find("ceph-common")
	library, _ := s.Upgrade.Find(storageLibrary)
	broken := JudgeLibrary(map[string]string{storageLibrary: cmp.Or(library.To, s.Versions[storageLibrary])}, client.To)
	if broken == nil || !s.Exposure.rbd {
		return nil
	}
	broken.Fix = "check that the Proxmox VE repository is up to date, run apt-get update, and do not hold " + storageLibrary
	return Objections{{About: "release", Diagnosis: *broken}}
}
