package storage

import (
	"regexp"
	"slices"
	"strconv"
	"sync"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

var guestConfigPath = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^/etc/pve/nodes/([^/]+)/(?:qemu-server|lxc)/(\d+)\.conf$`)
})

// leaveVolumes keeps local volumes on their node when another node takes their guest's config, as HA does. Those that
// only a config names would follow it.
func (n *Node) leaveVolumes(change vfs.Mutation) {
	if change.Op != vfs.OpRename {
		return
	}
	from := guestConfigPath().FindStringSubmatch(change.Path)
	if from == nil || from[1] == n.n.Name() {
		return
	}
	v := n.n.Machine().FS.View
	id, _ := strconv.Atoi(from[2])                // digits
	text, _ := v.ReadFile("/etc/pve/storage.cfg") // without it there is no block storage
	local := map[string]bool{}
	for _, s := range pvetool.ParseSections(string(text)) {
		local[s.ID] = s.Values["path"] == "" && !pvecfg.Shared(s)
	}
	n.w.countSetback(from[1], id)
	for _, g := range guests(v, id) {
		for _, d := range g.disks {
			if local[d.storage] {
				n.w.settle(from[1], &volume{storage: d.storage, name: d.name, vmid: id, size: d.size})
			}
		}
	}
}

// settle gives a volume to a node, unless some node holds it.
func (w *World) settle(node string, one *volume) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var home *Node
	for _, n := range w.nodes {
		if slices.ContainsFunc(n.held, func(v *volume) bool { return v.storage == one.storage && v.name == one.name }) {
			return
		}
		if n.n.Name() == node {
			home = n
		}
	}
	if home != nil {
		home.held = append(home.held, one)
	}
}

// countSetback notes that a guest has left a node without a last sync, if that node replicates its volumes.
func (w *World) countSetback(node string, id int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	isReplicated := func(v *volume) bool { return v.vmid == id && v.snapshot != "" }
	if home := w.nodes[node]; home != nil && slices.ContainsFunc(home.held, isReplicated) {
		w.setbacks[id]++
	}
}
