package packages

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/kernel"
)

// LastingPinFile is the note of pxrun's lasting kernel pin, which keeps a node off a rejected kernel.
const LastingPinFile = kernel.StayNote

// Stay is that note.
type Stay struct {
	// Kernels are those on which a pin is pxrun's: the wanted one, and the former one while it is being moved.
	Kernels []string
	// Before is the admin's pin on a rejected kernel. It returns when that kernel is allowed.
	Before string
	// Done says that the boot loader has the pin.
	Done bool
	// FallbackReboot says that a reboot with a fallback kernel has the pins for now.
	FallbackReboot bool
}

const (
	selectedFile = "/etc/kernel/proxmox-boot-manual-kernels"
	// beginnings have a line "TIME KERNEL RUN" for each upgrade that can be taken back: see package pkgarchive.
	beginnings = "/var/lib/pxrun/wayback/*/begun"
	noteFiles  = LastingPinFile + " " + kernel.FallbackNote + " " + selectedFile + " " + beginnings
)

// parseNotes reads lines "FILE:TEXT" of the noteFiles.
func (b *Boot) parseNotes(text []byte) {
	var latest int64
	for line := range strings.Lines(string(text)) {
		file, rest, _ := strings.Cut(line, ":")
		switch f := strings.Fields(rest); {
		case len(f) == 0:
		case file == kernel.FallbackNote:
			b.Stay.FallbackReboot = true
		case file == selectedFile:
			b.Selected = append(b.Selected, f...)
		case f[0] == "done":
			b.Stay.Done = true
		case len(f) == 1:
		case file != LastingPinFile:
			if began := number(f[0]); f[1] != b.Running && began >= latest {
				b.WayBack, latest = f[1], began
			}
		case f[0] == "kernels":
			b.Stay.Kernels = f[1:]
		case f[0] == "before":
			b.Stay.Before = f[1]
		}
	}
}

// rejectionReads are of files that most nodes lack.
var rejectionReads = []frame.Read{
	{Name: "boot_notes", Seconds: 10, Command: frame.Grep(`""`, noteFiles)},
	{Name: "rejected", Seconds: 10, Command: "cat " + RejectedFile},
	{Name: "rejected_shared", Seconds: 10, Command: "cat " + RejectedShared, Pmxcfs: true},
}

// parseRejected unites the node's two copies. While pmxcfs is down or hangs, its own has to do.
func parseRejected(frames frame.Answers) (all Rejections, _ error) {
	if _, why := frames.Get("rejected").Found(); why != "" && frames.Has("rejected") {
		return nil, fmt.Errorf("cannot read %s: %s", RejectedFile, why)
	}
	for _, file := range []struct{ read, path string }{{"rejected", RejectedFile}, {"rejected_shared", RejectedShared}} {
		one, err := ParseRejections(frames.Text(file.read))
		if err != nil {
			return nil, fmt.Errorf("%s is damaged: %w; delete the file, and pxrun will use the other copies", file.path, err)
		}
		all = all.Merge(one)
	}
	return all, nil
}

// HasLastingPin reports whether Pin is pxrun's lasting pin.
func (b Boot) HasLastingPin() bool { return slices.Contains(b.Stay.Kernels, b.Pin) }

// WithCorrectedPin is the state once the lasting pin agrees with the rejections, and the boot loader with the pins.
func (b Boot) WithCorrectedPin() Boot {
	next := b.withLastingPin()
	if next.Pin != b.Pin || next.LoaderOutdated() {
		return next.Repinned()
	}
	return next
}

// withLastingPin keeps a node off a rejected kernel that it would boot, on the newest other one. A node that runs the
// rejected kernel already is left there until it is rolled back.
func (b Boot) withLastingPin() Boot {
	if b.Stay.FallbackReboot {
		return b
	}
	if b.Pin != "" && !b.HasLastingPin() {
		b.Stay = Stay{}
		return b
	}
	current, before := b.Running, b.Stay.Before
	noted := len(b.Stay.Kernels) > 0
	if noted {
		current = b.Stay.Kernels[0]
	}
	b.Pin, b.Stay = "", Stay{}
	if slices.Contains(b.Kernels, before) && !b.Rejected.HasKernel(before) {
		b.Pin = before
		return b
	}
	for i, kernel := range slices.Backward(b.Kernels) {
		switch {
		case b.Rejected.HasKernel(kernel) && kernel != current:
		case i == len(b.Kernels)-1 && (!noted || slices.Contains(b.Initramfs, kernel)):
			return b
		case slices.Contains(b.Initramfs, kernel):
			b.Pin, b.Stay = kernel, Stay{Kernels: []string{kernel}, Before: before, Done: true}
			return b
		}
	}
	return b
}

// PinBlocksNewKernels reports whether a pin keeps a new kernel from being booted. pxrun's own ends when one comes.
func (b Boot) PinBlocksNewKernels() bool {
	return b.OneShotPin != "" || (b.Pin != "" && !b.HasLastingPin())
}

// SamePinAndLoader reports whether two states agree in the pin, its note and its effect on the boot loader.
func (b Boot) SamePinAndLoader(other Boot) bool {
	if b.LoaderOutdated() != other.LoaderOutdated() {
		return false
	}
	return b.Pin == other.Pin && b.Stay.Done == other.Stay.Done && slices.Equal(b.Stay.Kernels, other.Stay.Kernels)
}
