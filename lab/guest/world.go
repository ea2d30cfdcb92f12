package guest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// Options say how fast the guests of a world move.
type Options struct {
	// RAMSpeed and DiskSpeed are how many bytes a second of memory and of disks go from node to node.
	RAMSpeed, DiskSpeed int64
}

const (
	defaultRAMSpeed  = 1000 << 20
	defaultDiskSpeed = 200 << 20
)

// World is the guests of all nodes. It is safe for concurrent use.
type World struct {
	cluster *cluster.World
	opt     Options
	images  Images
	pools   sync.Mutex   // held while a guest joins or leaves a pool
	draws   atomic.Int64 // of MAC addresses and UUIDs

	snapshots sync.Map // *snapshotContent by snapshotKey

	// mu guards what follows and the hosts' state. Neither the cluster's model nor a file system is asked while it is held.
	mu        sync.Mutex
	hosts     map[string]*Host
	copies    map[string]int // that are writing to each storage
	blank     map[int]bool   // VMs whose disks hold no system
	boots     map[int]int    // how often each guest was started
	dirty     map[int]bool   // live migrations of these never end
	copied    map[int]bool   // guests from a snapshot, which does not contain their CD images
	deaf      map[int]bool   // these ignore a shutdown
	systems   map[int]string // the names of the machines that are inside of guests
	systemd   map[int]int    // the versions of systemd in containers
	find      func(name string) *machine.Machine
	oldRows   map[int]bool // guests that .rrd has twice
	rows      map[int]row  // what pvestatd last told of each guest
	usable    func(ctx context.Context, node *cluster.Node, storage string) error
	moved     func(id int, from, to string)
	resources []func(node *cluster.Node) []pvetool.Object

	runningOn map[int]string // the node of each running guest
	outages   []Outage
	elapsed   func() time.Duration // reads the clock that all nodes share
}

// New makes a world without guests.
func New(w *cluster.World, o Options) *World {
	if o.RAMSpeed <= 0 {
		o.RAMSpeed = defaultRAMSpeed
	}
	if o.DiskSpeed <= 0 {
		o.DiskSpeed = defaultDiskSpeed
	}
	return &World{
		cluster: w, opt: o, hosts: map[string]*Host{}, boots: map[int]int{}, dirty: map[int]bool{}, deaf: map[int]bool{}, systems: map[int]string{}, rows: map[int]row{},
		oldRows: map[int]bool{},
		systemd: map[int]int{},
		images:  noImages{}, copies: map[string]int{}, blank: map[int]bool{}, copied: map[int]bool{},

		runningOn: map[int]string{},
	}
}

// StorageUsable lets the model of storages say whether a guest's volumes can be reached on a node: an error is what keeps
// the guest from starting there. It may block, as a storage that hangs does.
func (w *World) StorageUsable(ask func(ctx context.Context, node *cluster.Node, storage string) error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.usable = ask
}

// OnMoved lets the model of replication hear, in place of the guests' own, that a guest's config now lies on another node.
func (w *World) OnMoved(heard func(id int, from, to string)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.moved = heard
}

// AddResources adds rows to pvesh get /cluster/resources.
func (w *World) AddResources(rows func(node *cluster.Node) []pvetool.Object) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.resources = append(w.resources, rows)
}

// Host is the guests of one node.
type Host struct {
	booting atomic.Int32 // starts of pve-guests in progress
	backups atomic.Int32 // in progress
	// postStops has a function for each container that has powered off, which ends its unit.
	postStops sync.Map

	w    *World
	node *cluster.Node
	m    *machine.Machine
	name string

	running map[int]*instance // guarded by World.mu
	sockets []byte            // their lines in /proc/net/unix; guarded by World.mu
	locks   map[string]int    // by file: the number of readers, or -1; guarded by World.mu
}

// Install puts qm, pct and what belongs to them on a node.
func (w *World) Install(node *cluster.Node) (*Host, error) {
	h := &Host{w: w, node: node, m: node.Machine(), name: node.Name(), running: map[int]*instance{}, locks: map[string]int{}}
	w.mu.Lock()
	w.hosts[h.name] = h
	w.elapsed = h.m.Clock().Elapsed
	w.mu.Unlock()
	for _, dir := range []string{"/sys/fs/cgroup/qemu.slice", "/sys/fs/cgroup/lxc", "/run/qemu-server"} {
		if err := h.m.FS.MkdirAll(dir, 0o755); err != nil {
			return nil, err
		}
	}
	if err := h.Provide(standardFiles); err != nil {
		return nil, err
	}
	h.m.ProcFile("/net/unix", h.unixSockets)
	h.m.ProcessImages(h.initImage)
	h.m.Register("lxc-attach", h.lxcAttach)
	h.m.Register("lxc-info", h.lxcInfo)
	h.m.Register("lxc-stop", h.lxcStop)
	h.m.Register("socat", h.socat)
	h.m.Register("qemu-img", imageInfo)
	h.m.Register("/usr/sbin/qm", h.program(vm))
	h.m.Register("/usr/sbin/pct", h.program(ct))
	h.m.AddUnit(machine.Unit{Name: "pve-guests.service", Description: "PVE guests", Enabled: true, Oneshot: true, OnStart: h.boot, OnStop: h.shutdown,
		Starting: func() bool { return h.booting.Load() > 0 && h.m.UnitActive("pve-cluster.service") }})
	h.m.OnPower(func(up bool) {
		if !up {
			h.powerLost()
		}
	})
	h.addPaths()
	h.addOverviewPaths()
	node.AddRRD(h.rrdLines)
	h.statusLoop()
	return h, nil
}

// Host returns the guests of a node, or nil.
func (w *World) Host(name string) *Host {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hosts[name]
}

// actor is in whose name something is done: a program's, or a daemon's of the node.
type actor struct {
	*Host
	proc *machine.Proc
	view *vfs.View
	// direct actors act on HA guests themselves: the HA manager, and the boot.
	direct bool
}

// byProgram acts as a program of the node.
func (h *Host) byProgram(p *machine.Proc) *actor { return &actor{Host: h, proc: p, view: p.View()} }

// byDaemon acts as a daemon of the node, whose file operations end with ctx.
func (h *Host) byDaemon(ctx context.Context) *actor {
	view := *h.m.FS.View
	view.Ctx = ctx
	return &actor{Host: h, proc: &machine.Proc{Machine: h.m}, view: &view, direct: true}
}

// outliving is the actor for what is cleaned up after its program was ended.
func (a *actor) outliving() *actor {
	b := *a
	b.view = a.m.FS.View
	return &b
}

// path is the file of a guest's config on a node.
func configPath(k *kind, node string, id int) string { return "/etc/pve/" + k.file(node, id) }

// missing is the error of a guest whose config does not lie on a node.
type missing struct {
	k    *kind
	node string
	id   int
}

func (e *missing) Error() string {
	return fmt.Sprintf("Configuration file '%s' does not exist", e.k.file(e.node, e.id))
}

// load reads the config of a guest of this node.
func (a *actor) load(k *kind, id int) (*Config, error) {
	text, err := a.view.ReadFile(configPath(k, a.name, id))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &missing{k, a.name, id}
	case err != nil:
		return nil, fmt.Errorf("unable to read '%s': %s", configPath(k, a.name, id), machine.Reason(err))
	}
	c := ParseConfig(string(text))
	c.file = string(text)
	return c, nil
}

// store writes a guest's config as Proxmox does: beside it, then renamed.
func (a *actor) store(k *kind, id int, c *Config) error {
	a.settleIdentity(k, id, c)
	return a.storeText(k, id, c.String())
}

func (a *actor) storeText(k *kind, id int, text string) error {
	name := configPath(k, a.name, id)
	temp := fmt.Sprintf("%s.tmp.%d", name, a.proc.PID())
	err := a.view.WriteFile(temp, []byte(text), 0o640)
	if err == nil {
		err = a.view.Rename(temp, name)
	}
	if err != nil {
		return fmt.Errorf("unable to open file '%s' - %s", temp, machine.Reason(err))
	}
	return nil
}

// change reads, edits and writes a guest's config under its lock.
func (a *actor) change(ctx context.Context, k *kind, id int, edit func(*Config) error) error {
	unlock, err := a.lockFile(ctx, k, id)
	if err != nil {
		return err
	}
	defer unlock()
	c, err := a.load(k, id)
	if err != nil {
		return err
	}
	if err := edit(c); err != nil {
		return err
	}
	return a.store(k, id, c)
}

// lockWait is how long programs wait for a guest's lock.
const lockWait = 10 * time.Second

// lockFile takes the lock of a guest's config file.
func (a *actor) lockFile(ctx context.Context, k *kind, id int) (unlock func(), err error) {
	return a.flock(ctx, k.lockPath(id), lockWait, false)
}

// flock takes the lock of a file on the node.
func (h *Host) flock(ctx context.Context, file string, wait time.Duration, shared bool) (unlock func(), err error) {
	step := map[bool]int{true: 1, false: -1}[shared]
	add := func(n int, always bool) bool {
		h.w.mu.Lock()
		defer h.w.mu.Unlock()
		free := always || h.locks[file] == 0 || shared && h.locks[file] > 0
		if free {
			h.locks[file] += n
		}
		return free
	}
	for start := h.m.Clock().Elapsed(); !add(step, false); {
		if h.m.Clock().Elapsed()-start >= wait {
			return nil, fmt.Errorf("can't lock file '%s' - got timeout", file)
		}
		if err := h.m.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
	}
	return func() { add(-step, true) }, nil
}

// locked is the refusal of a guest whose config holds a lock, or nil.
func locked(k *kind, c *Config) error {
	if lock := c.Values["lock"]; lock != "" {
		return fmt.Errorf("%s is locked (%s)", k.noun, lock)
	}
	return nil
}

// storages reads storage.cfg.
func (a *actor) storages() map[string]*storage {
	text, _ := a.view.ReadFile("/etc/pve/storage.cfg") // what cannot be read is empty
	out := map[string]*storage{}
	for _, s := range pvecfg.Storages(string(text)) {
		out[s.ID] = &storage{
			section: s, id: s.ID, kind: s.Type, path: s.Values["path"],
			shared: pvecfg.Shared(s), chained: s.Values["snapshot-as-volume-chain"] == "1",
		}
	}
	return out
}

// datacenter reads a property string of datacenter.cfg.
func (a *actor) datacenter(key string) map[string]string {
	text, _ := a.view.ReadFile("/etc/pve/datacenter.cfg")
	for line := range strings.SplitSeq(string(text), "\n") {
		if value, ok := strings.CutPrefix(line, key+":"); ok {
			return pvecfg.Properties(strings.TrimSpace(value))
		}
	}
	return map[string]string{}
}

// managed reports whether the HA manager looks after a guest.
func (a *actor) managed(k *kind, id int) bool {
	text, err := a.view.ReadFile("/etc/pve/ha/resources.cfg")
	if err != nil {
		return false
	}
	for _, s := range pvetool.ParseSections(string(text)) {
		if s.Type == k.sid && s.ID == fmt.Sprint(id) {
			return s.Values["state"] != "ignored"
		}
	}
	return false
}

// ids lists the guests of a kind whose configs lie on a node, in order.
func (a *actor) ids(k *kind, node string) []int {
	entries, err := a.view.ReadDir("/etc/pve/nodes/" + node + "/" + k.dir)
	if err != nil {
		return nil
	}
	var out []int
	for _, e := range entries {
		number, ok := strings.CutSuffix(e.Name, ".conf")
		if id, err := parseID(number); ok && err == nil {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// nodeFolders are the names of the nodes that have a folder in /etc/pve, members or not.
func (a *actor) nodeFolders() []string {
	entries, _ := a.view.ReadDir("/etc/pve/nodes") // there are none while /etc/pve is away
	return lists.Map(entries, func(e vfs.Info) string { return e.Name })
}

// configFile is a guest's config as it lies in a node's folder.
type configFile struct {
	k          *kind
	id         int
	node, text string
}

func (f configFile) drives() []drive { return f.k.drivesOf(ParseConfig(f.text).Values) }

// configsOn reads the configs of the guests of nodes.
func (a *actor) configsOn(nodes []string) (files []configFile) {
	for _, node := range nodes {
		for _, k := range []*kind{vm, ct} {
			for _, id := range a.ids(k, node) {
				if text, err := a.view.ReadFile(configPath(k, node, id)); err == nil {
					files = append(files, configFile{k, id, node, string(text)})
				}
			}
		}
	}
	return files
}
