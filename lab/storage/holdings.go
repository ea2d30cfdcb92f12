package storage

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/vfs"
)

// Holding is data that a user would miss.
type Holding struct {
	// Kind is "volume", "replica", "snapshot", "backup", "data set", "OSD", or "newest data", which a start from a replica discards.
	Kind, Name string
	// Guest is 0 if the data belongs to no guest.
	Guest int
}

// Holdings counts the copies of each holding. It activates no storage, and also finds the data of storages that were
// removed since an earlier call. complete is false if no node can read the guests' configs.
func (w *World) Holdings() (all map[Holding]int, complete bool) {
	w.mu.Lock()
	nodes := slices.Collect(maps.Values(w.nodes))
	exports := slices.Clone(w.exports)
	w.mu.Unlock()
	found := holdings{}
	configs := map[int]guestConfig{}
	for _, n := range nodes {
		v := n.n.Machine().FS.View
		if n.n.Mounted() {
			complete = true
			n.rememberDataFolders(v)
			for _, g := range guests(v, anyGuest) {
				configs[g.id] = g
			}
		}
		for folder := range n.dataFolders.Range {
			found.addFiles(v, folder.(string))
		}
	}
	for _, e := range exports {
		if e.fs != nil {
			found.addFiles(e.fs, "/")
		}
	}
	for _, files := range w.commonFiles.Range {
		found.addFiles(files.(*vfs.Mem), "/")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range configs {
		found.addGuest(g, w.setbacks[g.id])
	}
	for _, n := range nodes {
		found.addBlockData(n, configs)
	}
	for _, e := range exports {
		for _, b := range e.backups {
			found[Holding{"backup", b.fileName(), b.ID}]++
		}
	}
	return found, complete
}

// rememberDataFolders leaves out shares, whose files are read on their servers.
func (n *Node) rememberDataFolders(v *vfs.View) {
	for _, s := range readConfig(v).entries {
		if s.Type == "dir" && n.mountedAt(s.Values["path"]) == nil {
			n.dataFolders.Store(subdir(s, "backup"), nil)
			n.dataFolders.Store(subdir(s, "images"), nil)
		}
	}
}

type holdings map[Holding]int

var imagePath = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`/images/(\d+)/[^/]+$`) })

type folderReader interface {
	ReadDir(path string) ([]vfs.Info, error)
}

func (h holdings) addFiles(files folderReader, folder string) {
	entries, _ := files.ReadDir(folder) // a missing folder holds nothing
	for _, e := range entries {
		file := path.Join(folder, e.Name)
		if e.Mode.IsDir() {
			h.addFiles(files, file)
		} else if backup := backupName.FindStringSubmatch(e.Name); backup != nil {
			id, _ := strconv.Atoi(backup[2]) // digits
			h[Holding{"backup", e.Name, id}]++
		} else if image := imagePath().FindStringSubmatch(file); image != nil {
			id, _ := strconv.Atoi(image[1]) // digits
			h[Holding{"volume", e.Name, id}] = 1
		}
	}
}

// addGuest adds what only a config records: in the lab, a volume exists as long as a config names it.
func (h holdings) addGuest(g guestConfig, setbacks int) {
	h[Holding{"newest data", fmt.Sprint("version ", setbacks+1), g.id}] = 1
	for name := range g.config.Snapshots {
		h[Holding{"snapshot", name, g.id}] = 1
	}
	for key, value := range g.config.Values {
		isDrive := diskKey().MatchString(key) || strings.HasPrefix(key, "unused")
		if d, ok := diskOf(value); ok && isDrive && !strings.Contains(value, "media=cdrom") {
			h[Holding{"volume", d.storage + ":" + d.name, g.id}] = 1
		}
	}
}

// addBlockData needs World.mu.
func (h holdings) addBlockData(n *Node, configs map[int]guestConfig) {
	for _, v := range n.held {
		volid := v.storage + ":" + v.name
		if v.snapshot != "" && configs[v.vmid].node != n.name {
			h[Holding{"replica", volid, v.vmid}]++
		} else {
			h[Holding{"volume", volid, v.vmid}] = 1
		}
	}
	for name := range n.zfsSets {
		h[Holding{Kind: "data set", Name: name}]++
		for _, snapshot := range n.zfsSets.snapshotsOf(name) {
			h[Holding{Kind: "snapshot", Name: snapshot}]++
		}
	}
}
