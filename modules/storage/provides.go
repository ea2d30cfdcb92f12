package storage

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/storage"
)

// Provides tells node_join whether the task creates what a storage lies on.
func (a *localDiskArgs) Provides(task string, b storage.Backing) bool {
	pool := cmp.Or(a.Pool, task)
	if a.Type == zfsPool {
		return b == storage.Backing{Kind: storage.OnZFS, Name: pool} || b == storage.Backing{Kind: storage.OnMount, Name: "/" + pool}
	}
	return b == storage.Backing{Kind: storage.OnThinPool, Name: pool + "/" + pool}
}

// Provides tells node_join whether the task creates what a storage lies on.
func (a *datasetArgs) Provides(_ string, b storage.Backing) bool {
	if a.Ensure == "absent" {
		return false
	}
	if b.Kind == storage.OnMount {
		return b.Name == cmp.Or(string(a.Properties["mountpoint"].Scalar), "/"+a.Name)
	}
	return b.Kind == storage.OnZFS && strings.HasPrefix(a.Name+"/", b.Name+"/")
}

// Withdraws tells node_join whether the task takes a storage from a node.
func (a *storageArgs) Withdraws(task, id, node string) bool {
	disabled := a.Disable != nil && *a.Disable
	elsewhere := len(a.Nodes) > 0 && !slices.Contains(a.Nodes, node)
	return cmp.Or(a.ID, task) == id && (a.Ensure == "absent" || disabled || elsewhere)
}
