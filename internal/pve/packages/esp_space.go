package packages

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/pve/frame"
)

// ESPReads are the reads that ParseESPSpace needs.
func ESPReads() []frame.Read { return []frame.Read{espRead, kernelSizeRead} }

// ParseESPSpace returns the partitions of proxmox-boot-tool, and the size of the largest kernel with its initramfs.
func ParseESPSpace(frames frame.Answers) (list []ESP, kernelSize int64) {
	return parseESPs(string(frames.Get(espRead.Name).Text)), cmp.Or(parseKernelSize(string(frames.Get(kernelSizeRead.Name).Text)), usualKernelSize)
}
