package incident

import (
	"cmp"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

const (
	iommuFault       errorClass = "the IOMMU reported an error"
	uncorrectedError errorClass = "the hardware reported an uncorrected error"
	nicLost          errorClass = "a NIC stopped responding"
)

const (
	noDevice   = dev + `)`
	amdEvent   = `AMD-Vi: Event logged \[(\w+)`
	nicDrivers = `(?:e1000e?|igb|igc|ixgbe|i40e|ice|fm10k|tg3|bnx2x?|bnxt_en|mlx[45]_core|r81\d\d|atlantic|qede|sfc|be2net|cxgb4)`
	// The first digit of a machine check's status has the bits "valid" (8) and "uncorrected" (2).
	uncorrectedStatus = `[abef][0-9a-f]{15}`
)

// iommuMessages can flood the journal, so they are read apart from hardwareMessages. The formats are those of Linux 6.12.
var iommuMessages = []message{
	{iommuFault, lazy.Compile(`^DMAR: \[(DMA \w+|INTR-REMAP).*Request device \[` + pciAddress + `\](?:.*fault reason (\w+))?`)},
	{iommuFault, lazy.Compile(`^` + dev + `DMAR): (ERROR: DMA PTE|VT-d detected Invalidation \S+ Error)`)},
	{iommuFault, lazy.Compile(anyPrefix + amdEvent + ` device=` + pciAddress)},
	{iommuFault, lazy.Compile(`^\S+ ` + pciAddress + `: ` + amdEvent)},
	{iommuFault, lazy.Compile(anyPrefix + dev + `AMD-Vi): (Event logged \[\w+|Completion-Wait loop timed out)`)},
	{iommuFault, lazy.Compile(`^arm-smmu\S* ` + dev + `\S+): (event 0x\w+ received|Unhandled context fault|[Uu]nexpected global|` +
		`Blocked unknown Stream ID|CMDQ error|CMD(?:Q|_SYNC) timeout|TLB sync timed out)`)},
}

// hardwareMessages do not match corrected errors. PCIe errors are among the deviceMessages.
var hardwareMessages = []message{
	{uncorrectedError, lazy.Compile(`^` + dev + `mce): .*Machine Check.* (Bank \d+): ` + uncorrectedStatus)},
	{uncorrectedError, lazy.Compile(`^` + dev + `mce): .*(Uncorrected (?:hardware )?memory error|Machine check: )`)},
	{uncorrectedError, lazy.Compile(`^` + noDevice + `(?:mce: )?\[Hardware Error\]: (Uncorrected, software|System Fatal error)`)},
	// Without the number in braces, the firmware reports an error of an earlier boot.
	{uncorrectedError, lazy.Compile(`^` + noDevice + `\{\d+\}\[Hardware Error\]: event severity: (recoverable|fatal)`)},
	{uncorrectedError, lazy.Compile(`^` + noDevice + `(Memory failure): \w+: recovery action`)},
	{uncorrectedError, lazy.Compile(`^EDAC ` + dev + `\w+): (?:\d+ )?UE[ :](?:.*?\bon (\S+))?`)},

	{nicLost, lazy.Compile(`^` + nicDrivers + ` ` + pciAddress + `.*(PCIe link lost|Adapter removed|device inaccessible|` +
		`; giving up|Hardware Error|PCI I/O error detected|PCI slot is unavailable|Fatal error \d+ detected|health compromised|` +
		`Firmware not responding|rtl_(?:chipcmd|eriar|ephyar)_cond == 1)`)},
}

// hardwareErrors are the kernel's messages about the IOMMU, processors, memory and lost NICs.
func (s search) hardwareErrors(n node, journal []entry) (all []candidate) {
	for _, e := range journal {
		if e.Transport != "kernel" {
			continue
		}
		line, _, _ := strings.Cut(e.Text, "\n")
		h, found := parseDeviceError(line, iommuMessages, hardwareMessages)
		if !found {
			continue
		}
		if strings.Count(h.name, ":") == 1 { // Intel's IOMMU omits the PCI domain
			h.name = "0000:" + h.name
		}
		h.device = s.device(n, e.Boot, h.name)
		c := candidate{node: &n, entry: e, hardware: h, fault: string(h.class) + " " + h.detail}
		c.Incident = Incident{
			Kind: Hardware, Node: n.host, At: e.at(), subject: cmp.Or(strings.ReplaceAll(h.name, ":", "-"), "system"),
			What: string(h.class) + ": " + line, Look: around(e.at()),
		}
		c.trouble = c.series()
		all = append(all, c)
	}
	return all
}

// ofGuestDevice reports whether a hardware error comes from a device that is passed through to a VM.
func (c candidate) ofGuestDevice() bool {
	return c.Kind == Hardware && (c.hardware.device.Use == usePassthrough || strings.HasPrefix(c.entry.Text, vfio+" "))
}

// A device may continue its DMA while the memory of its VM is mapped or unmapped.
func (search) guestDeviceReset(c candidate) bool {
	return c.ofGuestDevice() && c.duringTask("qmstart", "qmstop", "qmshutdown", "qmreboot", "qmreset")
}
