// Package blockdev is what the modules that take whole disks share: how a disk is named, how a wipe is permitted, and the last
// check before a disk is written to.
package blockdev

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/inventory"
)

// ByID is the folder of the names that stay with a disk.
const ByID = "/dev/disk/by-id/"

// CheckByID accepts only names that stay with the disk: /dev/sdb may be another one after the next start.
func CheckByID(path string) error {
	if name, ok := strings.CutPrefix(path, ByID); !ok || name == "" || strings.ContainsAny(name, "/ \t\n") {
		return fmt.Errorf("%q is not a path in %s: only those paths stay the same when disks are added or removed", path, ByID)
	}
	return nil
}

var kernelName = lazy.Compile(`^/dev/((s|v|xv)d[a-z]+|nvme\d+n\d+)$`)

var kernelPartition = lazy.Compile(`^/dev/((s|v|xv)d[a-z]+|nvme\d+n\d+p)\d+$`)

// IsKernelPartition is IsKernelName for a partition.
func IsKernelPartition(path string) bool { return kernelPartition.MatchString(path) }

// IsKernelName reports whether a path names a whole disk as the kernel does until the next start.
func IsKernelName(path string) bool { return kernelName.MatchString(path) }

// CheckName is CheckByID, but accepts the kernel's names too.
func CheckName(path string) error {
	if IsKernelName(path) {
		return nil
	}
	return CheckByID(path)
}

// Unstable is the warning for a disk that is taken by the kernel's name. names are those in ByID.
func Unstable(path string, names []string) string {
	text := path + " may refer to another disk after a reboot"
	if len(names) > 0 {
		text += ". Use the stable path of the current disk: " + names[0]
	}
	return text
}

// CheckWipe accepts tokens as plans print them. A yes would stand for whatever lies on the disk one day.
func CheckWipe(word string) error {
	if word != "" && !inventory.WipeWord(word) {
		return fmt.Errorf("invalid wipe token %q: remove the token and plan again to see the token for this disk, such as %q",
			word, "ext4-3f9a1c2e")
	}
	return nil
}

// Outdated begins the advice for a disk whose token no longer fits. It is empty if no token was given.
func Outdated(given string) string {
	if given == "" {
		return ""
	}
	return fmt.Sprintf("the wipe token %q does not match the current content of the disk: find out what has happened to the disk; ", given)
}

// Same is shell that exits unless $dev is a disk with $serial and $size. Between plan and act a disk can have been pulled, and
// its name given to the next one.
const Same = `if ! [ -b "$dev" ]; then echo "the disk is gone: $dev" >&2; exit 70; fi
now=$(lsblk -dno SERIAL "$dev" | sed 's/^ *//; s/ *$//')
if [ "$now" != "$serial" ]; then echo "it is another disk: serial '$now', planned '$serial'" >&2; exit 70; fi
now=$(lsblk -dbno SIZE "$dev" | tr -d ' ')
if [ "$now" != "$size" ]; then echo "it is another disk: $now bytes, planned $size" >&2; exit 70; fi
`
