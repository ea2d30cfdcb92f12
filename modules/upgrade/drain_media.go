package upgrade

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// A VM keeps running after the ISO image in its CD drive has been deleted, but it can no longer migrate. This file
// finds such VMs while the drains are planned, so that the run does not fail halfway.

const listImagesWithin = 20 * time.Second

// migratingGuests returns the IDs of the guests that migrate in the simulated run p. It skips drains that ignore the
// gate gates.CannotStart.
func (b blockArgs) migratingGuests(p rolling.Proof) (ids []int) {
	for _, step := range p.Steps() {
		ignored := slices.Contains(b.forHost(step.Node).Ignore, gates.CannotStart)
		for _, g := range step.Guests {
			if g.Fate == rolling.Moves && !ignored {
				ids = append(ids, g.ID)
			}
		}
	}
	return ids
}

// findDeletedMedia returns the migrating VMs whose ISO is gone, since their QEMU would not start on the target. The ISO of
// a migrating VM is on a shared storage, so each storage is listed once. A failed listing proves nothing.
func (w *world) findDeletedMedia(ctx context.Context, t module.Target, ids []int) (found []int) {
	type listing struct {
		images []string
		err    error
	}
	byStorage := map[string]listing{}
	for _, id := range ids {
		g, _ := w.Guest(id)
		for _, v := range g.Volumes {
			name, isImage := strings.CutPrefix(v.File, v.Storage+":iso/")
			if !isImage || v.Detached || strings.Contains(name, "/") { // a listing omits subfolders
				continue
			}
			l, listed := byStorage[v.Storage]
			if !listed {
				l.images, l.err = listImages(ctx, t, g.Node, v.Storage)
				byStorage[v.Storage] = l
			}
			if l.err == nil && !slices.Contains(l.images, v.File) {
				found = lists.AppendNew(found, id)
			}
		}
	}
	return found
}

func listImages(ctx context.Context, t module.Target, node, storage string) ([]string, error) {
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listImagesWithin)
	defer cancel()
	type file struct{ Volid string }
	var files []file
	path := api.Join("/nodes", node, "storage", storage, "content")
	err = api.Do(ctx, conn, api.Get(path, url.Values{"content": {"iso"}}), &files)
	return lists.Map(files, func(f file) string { return f.Volid }), err
}
