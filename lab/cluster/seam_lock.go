package cluster

import (
	"context"
	"io"

	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// AddCollection adds the routes of a kind of object to the node's API. API().Handle can then replace single ones.
func (n *Node) AddCollection(c pvetool.Collection) {
	for _, route := range c.Routes(pvetool.ClusterFS{Locked: n.locked, Replace: ReplaceFile}) {
		n.api.Handle(route)
	}
}

// Locked runs code under a lock of the cluster file system ("file-storage_cfg"), in the name of v. What is told of waiting
// for it goes to messages. The error is that of code, or one of the lock.
func (n *Node) Locked(ctx context.Context, v *vfs.View, messages io.Writer, id string, code func() error) error {
	return n.locked(ctx, v, messages, id, code)
}

// ReplaceFile writes a file of /etc/pve beside its place and renames it, as Proxmox does with its configs, in the name of v.
func ReplaceFile(v *vfs.View, name string, data []byte) error {
	return replace(v, name, data, 0o640)
}
