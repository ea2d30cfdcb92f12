package storage

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// NodeOptions say what a node has of its own.
type NodeOptions struct {
	// Pools are ZFS pools and data sets: "tank", "rpool/data". Groups are LVM volume groups and thin pools in them: "data",
	// "data/thin". Every node has the group pve with its thin pool data.
	Pools, Groups []string
	// Size is that of each pool and group, in bytes; 0 is the usual one.
	Size int64
	// Sizes replaces it for local storages, by their ID.
	Sizes map[string]int64
	// GroupSpace answers for volume groups that are not listed here. nil knows none.
	GroupSpace func(name string) (total, free int64, ok bool)
	// DiskPools lists the ZFS pools that were created on disks, each with the indented devices of zpool status. DiskGroups lists
	// such thin pools, in the form of Groups. nil knows none.
	DiskPools  func() map[string][]string
	DiskGroups func() []string
	// Compression returns what one of DiskPools was created with. It may be nil.
	Compression func(pool string) string
	// Fault adds a fault of the node's files and returns what takes it away.
	Fault func(vfs.Fault) (undo func() error)
	// MapLUNs has multipath map some WWIDs, and with all every LUN of the node. It may be nil.
	MapLUNs func(wwids []string, all bool)
	// OnNode adds a path below /nodes/{node} that the named node answers. With nil, this node answers for all.
	OnNode func(pvetool.Route)
}

// Node is a Proxmox node with its storages.
type Node struct {
	w      *World
	n      *cluster.Node
	name   string
	old    bool // Proxmox VE 8
	pools  []string
	groups []string
	size   int64
	sizes  map[string]int64
	space  func(name string) (total, free int64, ok bool)
	fault  func(vfs.Fault) (undo func() error) // of NodeOptions
	onNode func(pvetool.Route)

	diskPools   func() map[string][]string
	compression func(pool string) string
	diskGroups  func() []string
	mapLUNs     func(wwids []string, all bool)

	// Guarded by World.mu.
	mounts   map[string]*export      // by mount point
	troubles map[string]func() error // of the mounts: what takes them away
	held     []*volume
	asked    []string // the paths of the URLs that wget has looked for
	rows     []row
	seenAt   time.Duration // model time of rows, and the time of day
	seenTime time.Time
	runs     map[string]run    // replication and backup jobs by id
	ailing   map[string]string // what is wrong with which ZFS pool
	upgraded map[string]string // by pool: the version of ZFS whose features it has
	zfsSets  zfsSets           // those that zfs has made or changed

	zfsRuns  sync.Mutex
	zfsFiles map[string]*vfs.Mem // of the data sets that zfs has mounted; guarded by zfsRuns

	guestLocks map[int]string // the boot in which a guest's migration lock was taken; guarded by World.mu

	obstacles []*Obstacle // guarded by World.mu

	dataFolders sync.Map // the folders in which Holdings has looked for disks and backups
}

// volume is a disk image on a block storage.
type volume struct {
	storage, name string
	vmid          int
	size          int64
	sparse        bool   // it reserves no space
	snapshot      string // of its last replication
	diverged      bool   // the guest's own volume no longer has that snapshot
}

// row is a line of pvestatd.
type row struct {
	id          string
	total, used int64
}

// Attach gives a node its storages and the programs about them.
func (w *World) Attach(node *cluster.Node, o NodeOptions) *Node {
	n := &Node{
		w: w, n: node, name: node.Name(), old: node.Release().Major() < 9, pools: o.Pools, groups: append([]string{"pve", "pve/data"}, o.Groups...), space: o.GroupSpace, mounts: map[string]*export{},
		runs: map[string]run{}, fault: o.Fault, troubles: map[string]func() error{}, diskPools: o.DiskPools, diskGroups: o.DiskGroups,
		guestLocks: map[int]string{}, compression: o.Compression, mapLUNs: o.MapLUNs,
		onNode: o.OnNode, size: o.Size, sizes: o.Sizes, zfsFiles: map[string]*vfs.Mem{},
	}
	w.mu.Lock()
	w.nodes[node.Name()] = n
	w.mu.Unlock()
	m := node.Machine()
	for path, program := range map[string]machine.Program{
		"/usr/sbin/pvesm": perl.Tool(n.pvesm), "/usr/bin/pvesr": perl.Tool(n.pvesr), "/usr/bin/vzdump": perl.Tool(n.vzdump),
		"/usr/sbin/zpool": n.zpool, "/usr/sbin/zfs": n.zfs, "/usr/sbin/showmount": n.showmount,
		"/usr/bin/proxmox-backup-client": n.backupClient,
	} {
		m.Register(path, program)
	}
	n.addPaths()
	n.addDownloads()
	n.addReplicationPaths()
	n.addBackupPaths()
	n.addDatacenterPaths()
	node.AddRRD(n.rrd)
	node.SetStorageRound(n.lastRound)
	m.OnPower(func(up bool) {
		if up {
			n.withZFS((*zfsCall).boot)
			n.mountListed()
		} else {
			n.unmountAll()
		}
	})
	m.BeforeExec(n.mountPrograms)
	m.BeforeExec(n.downloadLog)
	m.FS.OnMutation(n.leaveVolumes)
	n.importPools()
	n.stat() // a node that has run for a while has told of its storages
	n.statAtEachStart()
	n.every(statRound, "pvestatd.service", n.stat)
	n.every(minute, "pvescheduler.service", n.schedule)
	return n
}

const (
	statRound = 10 * time.Second
	minute    = time.Minute
)

// every does something again and again while a unit is active.
func (n *Node) every(d time.Duration, unit string, do func()) {
	n.w.cluster.Clock().AfterFunc(d, func() {
		if m := n.n.Machine(); m.Up() && m.UnitActive(unit) && n.n.Mounted() {
			do()
		}
		n.every(d, unit, do)
	})
}

// elapsed is the model's time.
func (n *Node) elapsed() time.Duration { return n.w.cluster.Clock().Elapsed() }

// access is asked before each operation on the node's files. A hard mount of NFS waits for its server for ever; one of CIFS
// gives up.
func (n *Node) access(ctx context.Context, op vfs.Op, path string) error {
	for {
		e := n.mountedAt(path)
		if e == nil {
			return nil
		}
		away := !n.reaches(e.Kind, e.on.Name())
		n.w.mu.Lock()
		hung, full := e.hung, e.full
		n.w.mu.Unlock()
		switch {
		case !hung && !away && full && (op == vfs.OpCreate || op == vfs.OpWrite || op == vfs.OpMkdir):
			return syscall.ENOSPC
		case !hung && !away:
			return nil
		case !hung && e.Kind == "cifs":
			return syscall.EHOSTDOWN
		}
		if n.w.ctx.Err() != nil || n.w.cluster.Clock().Sleep(ctx, retry) != nil {
			return syscall.EINTR
		}
	}
}

// mountedAt is the export that a path lies on, or nil.
func (n *Node) mountedAt(path string) *export {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for at, e := range n.mounts {
		if path == at || strings.HasPrefix(path, at+"/") {
			return e
		}
	}
	return nil
}

// stuck reports whether an access to a path would block.
func (n *Node) stuck(path string) bool {
	e := n.mountedAt(path)
	if e == nil {
		return false
	}
	n.w.mu.Lock()
	hung := e.hung
	n.w.mu.Unlock()
	return hung || e.Kind == "nfs" && !n.reaches(e.Kind, e.on.Name())
}

// mount mounts an export.
func (n *Node) mount(at, source, kind, options string, e *export) error {
	if err := n.n.Machine().FS.Mount(at, &mount{Mem: e.fs, source: source, kind: kind, options: options, total: e.size()}); err != nil {
		return err
	}
	var undo func() error
	if n.fault != nil {
		undo = n.fault(vfs.Fault{Below: at, Ask: n.access})
	}
	n.w.mu.Lock()
	n.mounts[at] = e
	before := n.troubles[at]
	n.troubles[at] = undo
	n.w.mu.Unlock()
	if before != nil {
		return before()
	}
	return nil
}

// unmount takes a mounted export away, as umount -l does.
func (n *Node) unmount(at string) {
	n.w.mu.Lock()
	_, mounted := n.mounts[at]
	undo := n.troubles[at]
	delete(n.mounts, at)
	delete(n.troubles, at)
	n.w.mu.Unlock()
	if undo != nil {
		_ = undo() // never fails
	}
	if mounted {
		_ = n.n.Machine().FS.Unmount(at) // somebody else was faster
	}
}

func (n *Node) unmountAll() {
	n.w.mu.Lock()
	at := slices.Collect(maps.Keys(n.mounts))
	n.w.mu.Unlock()
	for _, path := range at {
		n.unmount(path)
	}
}

// layouts are the pools that were created on disks.
func (n *Node) layouts() map[string][]string {
	if n.diskPools == nil {
		return nil
	}
	return n.diskPools()
}

// datasets are all ZFS pools and data sets.
func (n *Node) datasets() []string {
	onDisks := slices.Collect(maps.Keys(n.layouts()))
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Concat(n.pools, onDisks), maps.Keys(n.zfsSets)))))
}

// volumeGroups are all volume groups and thin pools.
func (n *Node) volumeGroups() []string {
	if n.diskGroups == nil {
		return n.groups
	}
	return slices.Concat(n.groups, n.diskGroups())
}

// dataset reports whether a ZFS pool or data set is there.
func (n *Node) dataset(name string) bool {
	return slices.ContainsFunc(n.datasets(), func(p string) bool { return p == name || strings.HasPrefix(p, name+"/") })
}

// groupSpace is the size of a volume group.
func (n *Node) groupSpace(name string) (total, free int64, ok bool) {
	if slices.Contains(n.volumeGroups(), name) {
		total = cmp.Or(n.size, 400<<30)
		return total, total / 4 * 3, true
	}
	if n.space != nil {
		return n.space(name)
	}
	return 0, 0, false
}

// Usable says whether a storage can be reached on a node: it is allowed there and becomes active. It blocks where a storage
// hangs.
func (w *World) Usable(ctx context.Context, node *cluster.Node, id string) error {
	if w.node(node.Name()) == nil {
		return nil
	}
	n, v, s, err := w.activated(ctx, node, id)
	if err != nil || s.Type != "rbd" || standsIn(v, s) {
		return err
	}
	// Activation asks no monitor, but opening an image does. A pool that the lab does not simulate counts as usable.
	if _, err := n.cephStatus(s); os.IsTimeout(err) {
		return err
	}
	return nil
}

// Resources are the rows of storages in /cluster/resources, as a node sees them.
func (w *World) Resources(node *cluster.Node) []pvetool.Object {
	w.mu.Lock()
	nodes := maps.Clone(w.nodes)
	w.mu.Unlock()
	var out []pvetool.Object
	c := readConfig(node.Machine().FS.View)
	for _, member := range node.Members() {
		n := nodes[member]
		for _, s := range c.entries {
			if n == nil || !pvecfg.Allowed(s, member) || pvecfg.Disabled(s) {
				continue
			}
			o := pvetool.Object{
				"id": "storage/" + member + "/" + s.ID, "type": "storage", "storage": s.ID, "node": member, "plugintype": s.Type,
				"content": shuffled(s.Values["content"]), "shared": perl.Bool(pvecfg.Shared(s)), "status": "unknown",
			}
			if u, known := n.told(s.ID); known && node.Online(member) {
				o["status"], o["disk"], o["maxdisk"] = "available", u.used, u.total
			}
			out = append(out, o)
		}
	}
	return out
}

// told is what pvestatd said last about a storage of the node.
func (n *Node) told(id string) (usage, bool) {
	if id == "local" {
		return usage{cmp.Or(n.sizes[id], 96<<30), 4 << 30}, true
	}
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	i := slices.IndexFunc(n.rows, func(r row) bool { return r.id == id })
	if i < 0 || n.elapsed()-n.seenAt > rrdAge {
		return usage{}, false
	}
	return usage{n.rows[i].total, n.rows[i].used}, true
}
