package cluster

import (
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// AddCollection adds the routes of a kind of object to the node's API. API().Handle can then replace single ones.
func (n *Node) AddCollection(c pvetool.Collection) {
	for _, route := range c.Routes(pvetool.ClusterFS{Locked: n.Locked, Replace: ReplaceFile}) {
		n.api.Handle(route)
	}
}

// ReplaceFile writes a file of /etc/pve beside its place and renames it, as Proxmox does with its configs, in the name of v.
func ReplaceFile(v *vfs.View, name string, data []byte) error {
	return replace(v, name, data, 0o640)
}
