package guest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"time"
)

// editor works on the config of one guest, and on its volumes.
type editor struct {
	*actor
	k    *kind
	id   int
	conf *Config
	say  func(string)
	made []string // volumes that it allocated
}

func (a *actor) editing(k *kind, id int, conf *Config, say func(string)) *editor {
	return &editor{actor: a, k: k, id: id, conf: conf, say: say}
}

// An allocation holds the storage's lock, and takes longer for each copy that writes to the storage.
const (
	allocationTime = 50 * time.Millisecond
	copySlowdown   = 3 * time.Second
)

// storageKey tells storages apart, and the local ones of different nodes.
func (a *actor) storageKey(s *storage) string {
	if s.shared {
		return s.id
	}
	return s.id + "@" + a.name
}

func (a *actor) withStorageLock(ctx context.Context, s *storage, work func() error) error {
	slow := func() error {
		a.w.mu.Lock()
		copies := a.w.copies[a.storageKey(s)]
		a.w.mu.Unlock()
		if err := a.m.Sleep(ctx, allocationTime+time.Duration(copies)*copySlowdown); err != nil {
			return err
		}
		return work()
	}
	if s.shared {
		return a.node.Locked(ctx, a.view, io.Discard, "storage-"+s.id, slow)
	}
	unlock, err := a.flock(ctx, "/var/lock/pve-manager/pve-storage-"+s.id, lockWait, false)
	if err != nil {
		return err
	}
	defer unlock()
	return slow()
}

// fill lets the time of a copy to a storage pass.
func (c *call) fill(ctx context.Context, to *storage, d drive, say func(string)) error {
	defer c.writingTo(to)()
	return c.copyWithin(ctx, d, say)
}

// writingTo counts a copy to a storage until it is over.
func (c *call) writingTo(to *storage) (over func()) {
	count := func(n int) {
		c.w.mu.Lock()
		defer c.w.mu.Unlock()
		c.w.copies[c.storageKey(to)] += n
	}
	count(1)
	return func() { count(-1) }
}

// diskStorage finds a storage that takes the guest's disks.
func (a *actor) diskStorage(k *kind, sid string) (*storage, error) {
	all := a.storages()
	if err := checkStorage(all, sid, a.name); err != nil {
		return nil, err
	}
	if !all[sid].holds(k.diskType) {
		return nil, fmt.Errorf("storage '%s' does not support %s", sid, map[*kind]string{vm: "vm images", ct: "container directories"}[k])
	}
	return all[sid], nil
}

// allocate makes a volume; name gives it its final name, from the next free one.
func (e *editor) allocate(ctx context.Context, s *storage, format string, size int64, name func(free string) string) (volume string, err error) {
	if !s.files() && !s.chained && cmp.Or(format, "raw") != "raw" {
		return "", fmt.Errorf("unsupported format '%s'", format)
	}
	err = e.withStorageLock(ctx, s, func() error {
		existing, err := e.w.images.Images(ctx, e.node, s.id, e.id)
		if err != nil {
			return err
		}
		taken := e.conf.names(e.k)
		for other := range existing {
			taken[s.id+":"+baseName(other[len(s.id)+1:])] = true
		}
		for other := range maps.Clone(taken) {
			taken[strings.NewReplacer(":base-", ":vm-", ":basevol-", ":subvol-").Replace(other)] = true
		}
		volume = name(s.newVolume(e.k, e.id, format, taken))
		if _, exists := existing[volume]; exists {
			return fmt.Errorf("disk image '%s' already exists", volume)
		}
		return e.w.images.SetImage(ctx, e.node, volume, e.id, size)
	})
	if err == nil {
		e.made = append(e.made, volume)
	}
	return volume, err
}

// rounded is the size that a storage gives a volume.
func (s *storage) rounded(size int64) int64 {
	unit := cmp.Or(map[string]int64{"lvm": 4 << 20, "lvmthin": 4 << 20, "zfspool": 1 << 20}[s.kind], 1<<10)
	return (size + unit - 1) / unit * unit
}

// owns reports whether a volume belongs to the guest.
func (e *editor) owns(d drive) bool {
	_, name, _ := d.volume()
	m := volumeName.FindStringSubmatch(name)
	return m != nil && m[3] == strconv.Itoa(e.id)
}

// free destroys a volume.
func (e *editor) free(ctx context.Context, volume string) error {
	return e.w.images.SetImage(ctx, e.node, volume, e.id, -1)
}

// undo destroys the volumes of work that failed.
func (e *editor) undo(ctx context.Context) {
	for _, volume := range e.made {
		if err := e.free(ctx, volume); err != nil {
			e.say(err.Error())
		}
	}
}

// carry moves a local volume with its guest, if the storage has heard of it. The copy has been checked and timed before.
// A replicated one stays as the replica.
func (m *migration) carry(ctx context.Context, v volume) {
	sid, _, _ := strings.Cut(v.id, ":")
	target := m.w.Host(m.target).node
	existing, _ := m.w.images.Images(ctx, m.node, sid, 0)
	replicas, _ := m.w.images.Images(ctx, target, sid, 0)
	if _, there := replicas[v.to]; there && v.synced {
		return
	}
	if size, ok := existing[v.id]; ok && m.w.images.SetImage(ctx, target, v.to, m.id, size) == nil && !v.synced {
		_ = m.w.images.SetImage(ctx, m.node, v.id, m.id, -1)
	}
}

// sizeOf is the size of an existing volume. One that the config names exists, also if no storage has heard of it.
func (e *editor) sizeOf(ctx context.Context, d drive) (int64, error) {
	sid, name, ok := d.volume()
	if !ok || !volumeName.MatchString(name) {
		data, err := e.readFile(ctx, d.file)
		return imageSize(data), err
	}
	existing, err := e.w.images.Images(ctx, e.node, sid, 0)
	if err != nil {
		return 0, err
	}
	for other, size := range existing {
		if baseName(other[len(sid)+1:]) == baseName(name) {
			return size, nil
		}
	}
	for _, known := range e.k.drivesOf(e.conf.Values) {
		if known.file == d.file {
			return cmp.Or(known.size(), d.size()), nil
		}
	}
	return 0, fmt.Errorf("volume %s does not exist", d.file)
}

var contentFolders = map[string]string{"iso": "template/iso", "vztmpl": "template/cache", "import": "import", "snippets": "snippets"}

// readFile reads an ISO image, a container template, a snippet or an image to import, by volume ID or path.
func (a *actor) readFile(ctx context.Context, volume string) ([]byte, error) {
	sid, name, ok := drive{file: volume}.volume()
	if !ok {
		data, err := a.view.ReadFile(volume)
		if err != nil {
			return nil, fmt.Errorf("can't find file '%s'", volume)
		}
		return data, nil
	}
	if err := a.reach(ctx, a.storages(), sid); err != nil {
		return nil, err
	}
	content, file, _ := strings.Cut(name, "/")
	data, err := a.view.ReadFile(a.storages()[sid].path + "/" + contentFolders[content] + "/" + file)
	if err != nil {
		return nil, fmt.Errorf("volume '%s' does not exist", volume)
	}
	return data, nil
}

// imageSize is the size of the disk in an image: what a qcow2 header says, or a number that is all of it, or its length.
func imageSize(data []byte) int64 {
	if len(data) >= 32 && bytes.HasPrefix(data, []byte("QFI\xfb")) {
		return int64(binary.BigEndian.Uint64(data[24:]) & (1<<62 - 1))
	}
	if n, err := strconv.ParseInt(string(bytes.TrimSpace(data)), 10, 64); err == nil {
		return n
	}
	return int64(len(data))
}

// imageInfo is qemu-img info, with only the size of the disk.
func imageInfo(_ context.Context, p *machine.Proc) int {
	if len(p.Args()) < 3 || p.Args()[0] != "info" || p.Args()[1] != "--output=json" {
		return p.Fail(1, "this call is not simulated")
	}
	file := p.Argv[len(p.Argv)-1]
	data, err := p.View().ReadFile(file)
	if err != nil {
		return p.Fail(1, "Could not open '%s': %s", file, machine.Reason(err))
	}
	p.Printf("{\"virtual-size\": %d}\n", imageSize(data))
	return 0
}

// asBase is the name that a volume has in a template.
func (s *storage) asBase(volume string) string {
	if !s.copyOnWrite() && !s.files() {
		return volume
	}
	return ownVolume.ReplaceAllStringFunc(volume, strings.NewReplacer("vm-", "base-", "subvol-", "basevol-").Replace)
}

// naming gives a free name the form that it has in a guest.
func (s *storage) naming(conf *Config) func(free string) string {
	if conf.is("template") {
		return s.asBase
	}
	return func(free string) string { return free }
}
