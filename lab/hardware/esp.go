package hardware

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/vfs"
)

const (
	byUUID  = "/dev/disk/by-uuid/"
	espMenu = "/grub/grub.cfg"
	// An EFI system partition of 1 GiB, as the installer makes it.
	espClusters, espClusterSize = 261627, 4096
)

// kernelFiles are the beginnings of the names of a kernel's files, in the order in which they are copied.
var kernelFiles = []string{"vmlinuz-", "initrd.img-"}

// realSizes is the space that these files take on a real node. Those in the lab are small.
var realSizes = map[string]int64{"vmlinuz-": 15 << 20, "initrd.img-": 72 << 20}

// fat is an EFI system partition.
type fat struct {
	*vfs.Mem
	uuid string
	// disk reads the partition as the firmware does.
	disk  *vfs.Tree
	setUp sync.Once
	// on is its place on a disk; the zero value for a partition that only has its name in /dev/disk/by-uuid.
	on disk.ESP

	mu sync.Mutex
	// taken is the space of each copy of a kernel's file, and reserved that of all other files.
	taken    map[string]int64
	reserved int64
}

// partitionSet holds the EFI system partitions of a node.
type partitionSet struct {
	mu     sync.Mutex
	byUUID map[string]*fat
}

// MountInfo says what it is in lists of mounts.
func (f *fat) MountInfo() (source, kind, options string) {
	return cmp.Or(f.on.Device, byUUID+f.uuid), "vfat", "rw,relatime"
}

// UUID is that of its file system.
func (f *fat) UUID() string { return f.uuid }

func (f *fat) holds(name string) bool {
	_, err := f.disk.Stat(name)
	return err == nil
}

func (f *fat) free() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	free := espClusters*espClusterSize - f.reserved
	for name, size := range f.taken {
		if f.holds(name) {
			free -= size
		}
	}
	return free
}

// overwrite is cp: on a full partition, it leaves the beginning of the new content in place of the old file.
func (f *fat) overwrite(name string, content []byte, size int64) error {
	_ = f.disk.Remove(name) // it need not exist
	free := f.free()
	var full error
	if size > free {
		content, size = content[:len(content)/2], free
		full = fmt.Errorf("cp: error writing '/var/tmp/espmounts/%s%s': No space left on device", f.uuid, name)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.taken[name] = size
	return errors.Join(full, f.disk.WriteFile(name, content, 0o644))
}

// uuids are the partitions in the list of proxmox-boot-tool.
func (l *Loader) uuids() []string { return strings.Fields(l.text(espList)) }

// filesystem returns the partition with a UUID, whether or not its device exists.
func (l *Loader) filesystem(uuid string) *fat {
	l.partitions.mu.Lock()
	defer l.partitions.mu.Unlock()
	if l.partitions.byUUID[uuid] == nil {
		f := &fat{Mem: vfs.NewMem(l.m.Now), uuid: uuid, taken: map[string]int64{}}
		f.disk = vfs.NewTree(f)
		l.partitions.byUUID[uuid] = f
	}
	return l.partitions.byUUID[uuid]
}

// place returns the file system on a partition of a disk.
func (l *Loader) place(on disk.ESP) *fat {
	f := l.filesystem(on.UUID)
	l.partitions.mu.Lock()
	defer l.partitions.mu.Unlock()
	f.on = on
	return f
}

// nameByUUID turns any name of a disk's EFI system partition into its name in /dev/disk/by-uuid. Other names stay as they are.
func (l *Loader) nameByUUID(device string) string {
	resolved, err := l.m.FS.Realpath(device, false)
	l.partitions.mu.Lock()
	defer l.partitions.mu.Unlock()
	for uuid, f := range l.partitions.byUUID {
		if err == nil && f.on.Device == resolved {
			return byUUID + uuid
		}
	}
	return device
}

// open returns the partition on a device; nil if the device is missing, or if its superblock was overwritten.
// A partition that appears in the list of proxmox-boot-tool is taken to have been set up just then.
func (l *Loader) open(device string) *fat {
	device = l.nameByUUID(device)
	uuid, isPartition := strings.CutPrefix(device, byUUID)
	if !isPartition || !l.exists(device) || l.text(device) != "" {
		return nil
	}
	f := l.filesystem(uuid)
	if slices.Contains(l.uuids(), uuid) {
		f.setUp.Do(func() { _ = errors.Join(f.disk.MkdirAll("/grub", 0o755), l.copyKernels(f, io.Discard)) }) // it is still empty
	}
	return f
}

// bootPartition is the partition of proxmox-boot-tool that the firmware starts; nil if none has a menu. The firmware tries
// the installer's disk first.
func (l *Loader) bootPartition() *fat {
	for _, uuid := range append([]string{path.Base(espDevice)}, l.uuids()...) {
		if f := l.open(byUUID + uuid); f != nil && f.holds(espMenu) {
			return f
		}
	}
	return nil
}

// isCut reports whether a partition has only a part of a kernel's files.
func (l *Loader) isCut(f *fat, kernel string) bool {
	return slices.ContainsFunc(kernelFiles, func(beginning string) bool {
		copied, err := f.disk.ReadFile("/" + beginning + kernel)
		whole := []byte(l.text("/boot/" + beginning + kernel))
		return err != nil || (len(copied) < len(whole) && bytes.HasPrefix(whole, copied))
	})
}

// selected are the kernels that proxmox-boot-tool keeps on its partitions, oldest first: the running kernel, the two newest,
// the newest of the previous series, and those that were pinned or added.
func (l *Loader) selected() []string {
	all := l.Listed()
	keep := append(strings.Fields(l.text(manualFile)), l.m.Kernel(), l.first(pinFile), l.first(onceFile))
	keep = append(keep, all[max(len(all)-2, 0):]...)
	var series []string
	for _, kernel := range slices.Backward(all) {
		one := strings.TrimSuffix(kernel, path.Ext(kernel))
		_, hasMeta := l.m.Installed("proxmox-kernel-" + one)
		if hasMeta && len(series) < 2 && !slices.Contains(series, one) {
			series, keep = append(series, one), append(keep, kernel)
		}
	}
	return slices.DeleteFunc(all, func(kernel string) bool { return !slices.Contains(keep, kernel) })
}

// syncPartitions is the kernel hook zz-proxmox-boot. It stops at the first file that does not fit.
func (l *Loader) syncPartitions(log io.Writer) error {
	l.refresh()
	for _, uuid := range l.uuids() {
		device := byUUID + uuid
		switch f := l.open(device); {
		case !l.exists(device):
			fmt.Fprintf(log, "WARN: %s does not exist - clean '%s'! - skipping\n", device, espList)
		case f == nil:
			fmt.Fprintf(log, "mount of %s failed - skipping\n", device)
		case !f.holds("/grub"):
			fmt.Fprintf(log, "%s contains no grub directory - skipping\n", device)
		default:
			fmt.Fprintln(log, "Copying and configuring kernels on "+device)
			if err := l.copyKernels(f, log); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyKernels copies the selected kernels. Only afterwards does it remove the others, and write the menu.
func (l *Loader) copyKernels(f *fat, log io.Writer) error {
	var copied []string
	for _, kernel := range l.selected() {
		if !l.exists("/boot/initrd.img-" + kernel) {
			fmt.Fprintf(log, "No initrd-image /boot/initrd.img-%s found - skipping\n", kernel)
			continue
		}
		fmt.Fprintln(log, "\tCopying kernel "+kernel)
		for _, beginning := range kernelFiles {
			content := []byte(l.text("/boot/" + beginning + kernel))
			if err := f.overwrite("/"+beginning+kernel, content, realSizes[beginning]+int64(len(content))); err != nil {
				return err
			}
		}
		copied = append(copied, kernel)
	}
	for _, kernel := range kernelsIn(f.disk, "/") {
		if !slices.Contains(copied, kernel) {
			fmt.Fprintln(log, "\tRemoving old version "+kernel)
			_ = errors.Join(f.disk.Remove("/vmlinuz-"+kernel), f.disk.Remove("/initrd.img-"+kernel)) // one may be missing
		}
	}
	return f.disk.WriteFile(espMenu, []byte(l.menu(copied)), 0o644)
}

// FillPartitions leaves so many bytes free on each partition of proxmox-boot-tool. undo frees the space again.
func (l *Loader) FillPartitions(free int64) (undo func()) {
	reserve := func(bytes func(*fat) int64) {
		for _, uuid := range l.uuids() {
			if f := l.open(byUUID + uuid); f != nil {
				more := bytes(f)
				f.mu.Lock()
				f.reserved = max(f.reserved+more, 0)
				f.mu.Unlock()
			}
		}
	}
	reserve(func(f *fat) int64 { return f.free() - free })
	return func() { reserve(func(*fat) int64 { return -espClusters * espClusterSize }) }
}
