package storage

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// StandInFile lists, by their IDs, the storages whose type or server a node does not simulate, and that work nevertheless. Each keeps
// its entry in storage.cfg, and so its type, sharing and content. A guest's volume exists as long as a config names it,
// because each plugin has its own form of names. Other content is files below the path.
const StandInFile = "/var/lib/pve-storage.stand-ins"

func standsIn(v *vfs.View, s pvetool.Section) bool {
	if kinds[s.Type].options != nil && s.Values["monhost"] == "" { // the lab has the real thing
		return false
	}
	listed, _ := v.ReadFile(StandInFile) // most nodes have none
	return slices.Contains(strings.Fields(string(listed)), s.ID)
}

// mountedTypes have the file system that Proxmox VE mounts for a stand-in's type. The other types get a folder on each node.
var mountedTypes = map[string]string{"cephfs": "ceph", "glusterfs": "fuse.glusterfs"}

func (n *Node) activateStandIn(v *vfs.View, s pvetool.Section) error {
	switch {
	case s.Values["path"] == "":
		return nil
	case mountedTypes[s.Type] != "":
		return n.mountCommonFiles(v, s, "stand-in "+s.ID, mountedTypes[s.Type])
	}
	if err := mkdirs(v, s.Values["path"]); err != nil {
		return err
	}
	return n.activateFiles(v, s)
}

func (n *Node) standInStatus(s pvetool.Section) usage {
	total := cmp.Or(n.sizes[s.ID], n.size, poolSize)
	return usage{total, total / 10}
}
