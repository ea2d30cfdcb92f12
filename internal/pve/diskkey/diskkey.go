// Package diskkey says which keys of a guest's configuration hold disks.
package diskkey

import "github.com/pxrun/pxrun/internal/base/lazy"

// The names of such keys without their numbers, as alternatives for a regular expression of Go or grep -E.
const (
	VM        = "ide|sata|scsi|virtio|efidisk|tpmstate"
	Container = "rootfs|mp"
	// Attached leaves out the unused volumes, which All includes.
	Attached = VM + "|" + Container
	All      = Attached + "|unused"
)

var (
	ofVM        = lazy.Compile(`^(` + VM + `|unused)\d*$`)
	ofContainer = lazy.Compile(`^(` + Container + `|unused)\d*$`)
	attached    = lazy.Compile(`^(` + Attached + `)\d*$`)
	// A guest has only one root file system, EFI disk and TPM state. All other keys need a number.
	single   = lazy.Compile(`^(rootfs|efidisk|tpmstate)`)
	numbered = lazy.Compile(`\d$`)
)

func hasValidNumber(key string) bool {
	switch name := single.FindString(key); name {
	case "":
		return numbered.MatchString(key)
	case "rootfs":
		return key == name
	default:
		return key == name+"0"
	}
}

// OfVM reports whether a key holds a drive or an unused volume of a VM.
func OfVM(key string) bool { return ofVM.MatchString(key) && hasValidNumber(key) }

// OfContainer reports whether a key holds a mount point or an unused volume of a container.
func OfContainer(key string) bool { return ofContainer.MatchString(key) && hasValidNumber(key) }

// Is reports whether a key holds a disk or an unused volume of any guest.
func Is(key string) bool { return OfVM(key) || OfContainer(key) }

// IsAttached is like Is, without the unused volumes.
func IsAttached(key string) bool { return attached.MatchString(key) && hasValidNumber(key) }
