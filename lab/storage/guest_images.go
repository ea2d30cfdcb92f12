package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// activated finds a storage of a node and activates it.
func (w *World) activated(ctx context.Context, node *cluster.Node, id string) (*Node, *vfs.View, pvetool.Section, error) {
	n := w.node(node.Name())
	if n == nil {
		return nil, nil, pvetool.Section{}, fmt.Errorf("node '%s' has no storages", node.Name())
	}
	v := *n.n.Machine().FS.View
	v.Ctx = ctx
	s, err := n.use(ctx, &v, id)
	return n, &v, s, err
}

// Images lists the sizes of a guest's volumes on a storage, by volume ID. The owner 0 stands for all guests.
func (w *World) Images(ctx context.Context, node *cluster.Node, id string, owner int) (map[string]int64, error) {
	n, v, s, err := w.activated(ctx, node, id)
	if err != nil {
		return nil, err
	}
	var items []item
	if s.Values["path"] == "" || standsIn(v, s) {
		items = n.blockVolumes(v, s, owner)
	} else {
		items, err = images(v, s, owner)
	}
	sizes := map[string]int64{}
	for _, i := range items {
		sizes[i.volid] = i.size
	}
	return sizes, err
}

// SetImage creates or resizes a volume of a guest. A negative size removes it, if it exists.
func (w *World) SetImage(ctx context.Context, node *cluster.Node, volid string, vmid int, size int64) error {
	id, name, _ := strings.Cut(volid, ":")
	n, v, s, err := w.activated(ctx, node, id)
	if err != nil {
		return err
	}
	if s.Values["path"] != "" && !standsIn(v, s) {
		return setImageFile(v, fmt.Sprintf("%s/%d/%s", subdir(s, "images"), vmid, path.Base(name)), size)
	}
	if thick := s.Type == "lvm" || s.Type == "zfspool" && s.Values["sparse"] != "1" && strings.HasPrefix(name, "vm-"); thick && size > 0 {
		had, _ := w.Images(ctx, node, id, vmid) // the storage is active
		if u, err := n.status(v, s); err == nil && size-had[volid] > u.total-u.used {
			return fmt.Errorf("cannot create '%s': out of space", name)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, other := range w.nodes {
		if other == n || pvecfg.Shared(s) {
			other.held = slices.DeleteFunc(other.held, func(v *volume) bool { return v.storage == id && v.name == name })
		}
	}
	if size >= 0 {
		n.held = append(n.held, &volume{storage: id, name: name, vmid: vmid, size: size, sparse: s.Values["sparse"] == "1"})
	}
	return nil
}

func setImageFile(v *vfs.View, file string, size int64) error {
	if size >= 0 {
		if err := mkdirs(v, path.Dir(file)); err != nil {
			return err
		}
		return v.WriteFile(file, fmt.Appendf(nil, "%d\n", size), 0o640)
	}
	if err := v.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_ = v.Remove(path.Dir(file)) // only the last volume takes the folder with it
	return nil
}
