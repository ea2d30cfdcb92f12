package packages

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// ESP is an EFI system partition that proxmox-boot-tool copies kernels to (pve-docs 9.1.3, system-booting.adoc).
type ESP struct {
	UUID string
	// Free is in bytes; negative if the partition could not be read.
	Free int64
}

// espRead measures the partitions without mounting them: they are not mounted in normal operation, and a plan must not write.
var espRead = frame.Read{
	Name: "esps", Seconds: 30, EmptyIf: "[ ! -s /etc/kernel/proxmox-boot-uuids ]",
	Command: `sh -c 'for u in $(cat /etc/kernel/proxmox-boot-uuids); do echo "esp $u"; fsck.fat -n -v "/dev/disk/by-uuid/$u" | grep cluster; done'`,
}

// kernelSizeRead measures the kernels in /boot, each with its initramfs.
var kernelSizeRead = frame.Read{Name: "kernel_sizes", Seconds: 10, Command: `sh -c 'stat -c "%s %n" /boot/vmlinuz-* /boot/initrd.img-* 2>/dev/null; true'`}

const (
	// usualKernelSize stands in where no kernel can be measured.
	usualKernelSize = 100 << 20
	// defaultFreeBoot is the default of min_free_boot. A lower value overrides what was measured.
	defaultFreeBoot = 200 << 20
)

// parseKernelSize returns the size of the largest kernel with its initramfs; 0 if none has both files.
func parseKernelSize(text string) (largest int64) {
	sizes := map[string]int64{}
	for line := range strings.Lines(text) {
		size, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		sizes[name] = number(size)
	}
	for name, image := range sizes {
		version, ok := strings.CutPrefix(name, "/boot/vmlinuz-")
		if initramfs := sizes["/boot/initrd.img-"+version]; ok && initramfs > 0 {
			largest = max(largest, image+initramfs)
		}
	}
	return largest
}

// kernelSpace is what the upgrade's kernel is expected to take: a tenth more than the present one. It is 0 if none comes.
func (s State) kernelSpace(l Limits) int64 {
	if !s.bringsKernel() {
		return 0
	}
	need := cmp.Or(s.KernelSize+s.KernelSize/10, usualKernelSize)
	if l.FreeBoot < defaultFreeBoot {
		return min(need, l.FreeBoot)
	}
	return need
}

// parseESPs reads the output of espRead (checked against dosfstools 4.2).
func parseESPs(text string) []ESP {
	var list []ESP
	var cluster int64
	for line := range strings.Lines(text) {
		switch f := strings.Fields(line); {
		case len(f) == 2 && f[0] == "esp":
			list, cluster = append(list, ESP{UUID: f[1], Free: -1}), 0
		case len(list) == 0:
		case strings.Contains(line, " bytes per cluster"):
			cluster = number(f[0])
		case len(f) == 5 && f[2] == "files," && cluster > 0:
			used, total, _ := strings.Cut(f[3], "/")
			list[len(list)-1].Free = (number(total) - number(used)) * cluster
		}
	}
	return list
}

// espSpace objects to a new kernel that does not fit. A partition that cannot be read is only warned of: a replaced disk leaves
// its UUID in the list.
func (s State) espSpace(l Limits) Objections {
	var out Objections
	need := s.kernelSpace(l)
	for _, e := range s.ESPs {
		if e.Free >= 0 && e.Free < need {
			out = append(out, s.makeRoom(Objection{About: "space", ESP: e.UUID, Diagnosis: module.Diagnosis{
				Saw: fmt.Sprintf("%s free on the EFI system partition %s", Bytes(e.Free), e.UUID), Want: Bytes(need) + " for the new kernel and its initramfs",
				Look: "proxmox-boot-tool status; proxmox-boot-tool kernel list",
			}}, l, e.Free))
		}
	}
	return out
}

func (s State) espWarnings() []string {
	var out []string
	for _, e := range s.ESPs {
		if e.Free < 0 {
			out = append(out, "the free space of the EFI system partition "+e.UUID+" is unknown; check it with proxmox-boot-tool status")
		}
	}
	if uuid := s.ESPTooFullToPin(s.Boot.WayBack); uuid != "" && s.Boot.WayBack != "" {
		out = append(out, "the EFI system partition "+uuid+" is too full for a rollback to kernel "+s.Boot.WayBack+"; free up space on it")
	}
	return out
}
