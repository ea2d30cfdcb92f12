package incident

import (
	"strings"
	"testing"
)

func dmaFault(device, address string) string {
	return "DMAR: [DMA Read NO_PASID] Request device [" + device + "] fault addr " + address + " [fault reason 0x06] PTE Read access is not set"
}

// Each line has the device and the kernel's message.
const hardwareErrorLines = `DMAR DMAR: ERROR: DMA PTE for vPFN 0x7b400 already set (to 7b400003 not 1c2d41003)
DMAR DMAR: VT-d detected Invalidation Time-out Error: SID 0
0000-f0-1f.0 DMAR: [INTR-REMAP] Request device [f0:1f.0] fault index 0x0 [fault reason 0x25] Blocked a compatibility format interrupt request
0000-03-00.0 DMAR: [DMA Write PASID 0x1] Request device [03:00.0] fault addr 0x1000 [fault reason 0x05] PTE Write access is not set
0000-41-00.0 mpt3sas 0000:41:00.0: AMD-Vi: Event logged [IO_PAGE_FAULT domain=0x0021 address=0xfe000 flags=0x0020]
0000-41-00.1 iommu ivhd0: AMD-Vi: Event logged [IOTLB_INV_TIMEOUT device=0000:41:00.1 address=0x1002000]
AMD-Vi iommu ivhd0: AMD-Vi: Event logged [ILLEGAL_COMMAND_ERROR address=0x1000]
AMD-Vi AMD-Vi: Completion-Wait loop timed out
arm-smmu-v3.0.auto arm-smmu-v3 arm-smmu-v3.0.auto: event 0x10 received:
5000000.iommu arm-smmu 5000000.iommu: Unhandled context fault: fsr=0x402, iova=0x00001000, fsynr=0x1, cbfrsynra=0x4, cb=2
mce mce: [Hardware Error]: CPU 3: Machine Check Exception: 5 Bank 1: bd80000000100134
mce mce: Uncorrected hardware memory error in user-access at 3f2c41000
system [Hardware Error]: Uncorrected, software restartable error.
system {2}[Hardware Error]: event severity: recoverable
system Memory failure: 0x3f2c41: recovery action for dirty LRU page: Recovered
MC1 EDAC MC1: 1 UE memory read error on DIMM_B1 (channel:1 slot:0 page:0x3f2c41 offset:0x0 grain:32)
0000-05-00.0 igc 0000:05:00.0 eno1: PCIe link lost, device now detached
0000-05-00.0 igb 0000:05:00.0 (unnamed net_device) (uninitialized): PCIe link lost
0000-05-00.1 ixgbe 0000:05:00.1: Adapter removed
0000-05-00.0 r8169 0000:05:00.0 enp5s0: rtl_chipcmd_cond == 1 (loop: 100, delay: 100).
0000-05-00.0 atlantic 0000:05:00.0: Unable to change power state from D3cold to D0, device inaccessible
0000-05-00.0 mlx5_core 0000:05:00.0: poll_health:801:(pid 0): Fatal error 1 detected`

const harmlessHardwareLines = `DMAR: IOMMU enabled
DMAR: [Firmware Bug]: No firmware reserved region can cover this RMRR
AMD-Vi: Interrupt remapping enabled
arm-smmu-v3 arm-smmu-v3.0.auto: allocated 65536 entries for cmdq
mce: [Hardware Error]: Machine check events logged
mce: [Hardware Error]: CPU 0: Machine Check: 0 Bank 7: 8c00004000010090
mce: [Hardware Error]: CPU 0: Machine Check: 0 Bank 7: dc00008000010090
[Hardware Error]: Corrected error, no action required.
{1}[Hardware Error]: event severity: corrected
[Hardware Error]: event severity: fatal
EDAC MC0: 1 CE memory read error on DIMM_A1 (channel:0 slot:0 page:0x1 offset:0x0 grain:32 syndrome:0x0)
r8169 0000:05:00.0 enp5s0: rtl_rxtx_empty_cond == 0 (loop: 42, delay: 100).
xhci_hcd 0000:3a:00.0: Unable to change power state from D3cold to D0, device inaccessible`

func TestHardwareMessages(t *testing.T) {
	var stories []story
	for line := range strings.SplitSeq(hardwareErrorLines, "\n") {
		device, text, _ := strings.Cut(line, " ")
		stories = append(stories,
			story{name: text, want: "hardware:pve1:" + device, after: logs(99, text)},
			story{name: "old " + text, before: twice(text), after: logs(99, text)},
			story{name: "at every boot " + text, before: loggedAtLastBoot(text), after: inOrder(reboots, logs(163, text))},
		)
	}
	for line := range strings.SplitSeq(harmlessHardwareLines, "\n") {
		stories = append(stories, story{name: line, after: logs(99, line)})
	}
	tell(t, stories)
}

func TestHardwareErrorsInContext(t *testing.T) {
	const card = "hardware:pve1:0000-03-00.0"
	old := dmaFault("03:00.0", "0x1000")
	fails := logs(99, dmaFault("03:00.0", "0x2000"))
	passedThrough := examples["guest-device"].before
	tell(t, []story{
		{name: "another address", before: twice(old), after: fails},
		{name: "another device", want: card, before: twice(dmaFault("00:02.0", "0x2000")), after: fails},
		{name: "another fault", want: card, before: twice(old), after: logs(99, "ixgbe 0000:03:00.0: Adapter removed")},
		{name: "at boot before, now in service", want: card, before: loggedAtLastBoot(old), after: fails},
		{name: "DMA at shutdown", after: inOrder(shutsDown, fails)},
		{name: "memory at shutdown", want: "hardware:pve1:MC0", after: inOrder(shutsDown, logs(99, "EDAC MC0: 1 UE on DIMM_A1"))},
		{name: "a running VM's device", want: card, before: passedThrough, after: fails},
		{name: "as after the VM's last start", before: inOrder(passedThrough, loggedAtLastBoot(old)), after: fails},
		{
			name: "the node's device while a VM starts", want: "hardware:pve1:0000-04-00.0", before: passedThrough,
			after: inOrder(runs(98, "qmstart:100", "OK"), logs(99, dmaFault("04:00.0", "0x0"))),
		},
	})
}
