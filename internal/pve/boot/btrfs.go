package boot

import (
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// BtrfsScript prints what DegradedBtrfs parses. It opens no disk, so a dead disk does not block it.
//
//go:embed btrfs.sh
var BtrfsScript string

// BtrfsRepair is the fix for a degraded file system.
const BtrfsRepair = "replace the missing device with btrfs replace start before the next reboot, and wait until the replacement has finished"

// Btrfs is a mounted file system that has lost devices.
type Btrfs struct {
	UUID          string
	Lost, Devices int
	mounts        []string
}

func (b Btrfs) String() string {
	return fmt.Sprintf("the Btrfs file system %s is degraded: missing %d of %d devices", b.UUID, b.Lost, b.Devices)
}

// DegradedBtrfs parses the output of BtrfsScript.
func DegradedBtrfs(text string) []Btrfs { return degradedBtrfs(parseFacts(text)) }

func degradedBtrfs(f facts) (all []Btrfs) {
	for _, uuid := range f["btrfs"] {
		members := f[uuid+":missing"]
		flagged := lists.Filter(members, func(flag string) bool { return flag == "1" })
		if lost := max(len(flagged), len(members)-len(f[uuid+":working"])); lost > 0 {
			all = append(all, Btrfs{UUID: uuid, Lost: lost, Devices: len(members), mounts: btrfsMounts(f, uuid)})
		}
	}
	return all
}

// btrfsMounts are the mount points of a degraded file system. The kernel may name a lost device as a mount's source,
// so a mount counts unless it belongs to another file system.
func btrfsMounts(f facts, uuid string) (mounts []string) {
	for _, mount := range f["btrfs-mount"] {
		at, device, _ := strings.Cut(mount, " ")
		owner, known := lists.Find(f["btrfs"], func(other string) bool { return slices.Contains(f[other+":device"], device) })
		if !known || owner == uuid {
			mounts = append(mounts, at)
		}
	}
	return mounts
}

// proveBtrfs finds degraded file systems that the boot depends on. The kernel does not mount them by default.
func (s State) proveBtrfs() (f findings) {
	required := append([]string{"/"}, lists.Map(s.system["required-mount"], path.Clean)...)
	for _, b := range degradedBtrfs(s.system) {
		if at, found := lists.Find(required, func(at string) bool { return slices.Contains(b.mounts, at) }); found {
			f.add(major.Decision, "btrfs:"+at, b.String()+", so the boot would stop at the mount of "+at, BtrfsRepair)
		}
	}
	return f
}
