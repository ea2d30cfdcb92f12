package incident

import (
	"cmp"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// errorClass says what a message of the kernel means. Its text is part of a stored fingerprint.
type errorClass string

const (
	controllerReset errorClass = "a storage controller failed or was reset"
	driverReset     errorClass = "a driver reset its storage controller"
	commandFailed   errorClass = "a disk command failed or timed out"
	deviceLost      errorClass = "a storage device stopped responding"
	deviceRemoved   errorClass = "a storage device disappeared"
	sataLinkDown    errorClass = "a SATA link is down"
	pcieFailed      errorClass = "a PCIe link failed"
	pcieCorrected   errorClass = "a PCIe error was corrected"
	ioError         errorClass = "an I/O request failed"
	fileSystemError errorClass = "a file system reported an error"
	writesStopped   errorClass = "a file system or pool stopped accepting writes"
	taskBlocked     errorClass = "a task was blocked"
)

// message is a format of the kernel, read by journalctl and by Go. The group that begins with dev is the device.
// Other groups tell the faults of one class apart.
type message struct {
	class   errorClass
	pattern *lazy.Regexp
}

const (
	dev        = `(?P<dev>`
	pciAddress = dev + `[0-9a-f:]+\.\d)`
	anyDisk    = dev + `[\w-]+)`
	nvmePrefix = `^nvme ` + dev + `nvme\d+): `
	ataPrefix  = `^` + dev + `ata\d+)[.\d]*: `
	scsiPrefix = `^(?:sd|sr|scsi) (?:target)?` + dev + `[\d:]+): `
	mptPrefix  = `^` + dev + `mpt\dsas_cm\d+|mpi3mr\d+): `

	// virtualDisks are the drives and guest volumes that log errors in normal operation.
	virtualDisks = `(?:sr|fd|loop|nbd|rbd|zd)\d\w*`
	otherDisks   = `(?:sd|vd|xvd|nvme|dm-|md|mmcblk|drbd|bcache|pmem)\w+`
)

// deviceMessages are rare, while one failed disk can log thousands of requestMessages. The formats are those of
// Linux 6.12 and OpenZFS. The first match counts.
var deviceMessages = []message{
	{controllerReset, lazy.Compile(nvmePrefix + `(?:controller is down|.*(?:, reset|resetting|disable) controller)`)},
	{commandFailed, lazy.Compile(nvmePrefix + `I/O .* timeout(, aborting|, completion polled|$)`)},
	{deviceLost, lazy.Compile(nvmePrefix + `(?:Device not ready|Disabling device|Removing after probe failure)`)},
	{deviceLost, lazy.Compile(`^block ` + anyDisk + `: no (?:usable|available) path`)},

	{commandFailed, lazy.Compile(ataPrefix + `(exception Emask \w+|failed command|qc timeout|failed to IDENTIFY|revalidation failed)`)},
	{controllerReset, lazy.Compile(ataPrefix + `(?:(?:hard|soft) resetting link|\w*(?:reset|RESET|SRST) (failed))`)},
	{deviceRemoved, lazy.Compile(ataPrefix + `(?:disable device|disabled$|detaching)`)},
	{sataLinkDown, lazy.Compile(ataPrefix + `SATA link down`)},

	{deviceLost, lazy.Compile(scsiPrefix + `.*(?:Device offlined|rejecting I/O to|Offlining disk)`)},
	{deviceRemoved, lazy.Compile(scsiPrefix + `.*Synchronize Cache.*DID_(?:NO_CONNECT|BAD_TARGET)`)},
	{commandFailed, lazy.Compile(scsiPrefix + `.*(timing out command|attempting (?:task abort|\w+ reset)|OCR is requested)`)},

	{controllerReset, lazy.Compile(mptPrefix + `(?:fault_state|attempting host reset|SAS host is non-op|controller (?:reset is|is unrec))`)},
	{driverReset, lazy.Compile(mptPrefix + `sending diag reset`)},
	{deviceRemoved, lazy.Compile(mptPrefix + `removing handle`)},
	{controllerReset, lazy.Compile(`^megaraid_sas ` + pciAddress + `: .*(?:resetting fusion|in FAULT state|(kill)ing adapter|[Rr]eset successful)`)},
	{controllerReset, lazy.Compile(`^` + dev + `aacraid)[ :].*(?:(?:abort|reset) request|Issuing \w+ reset|(reset failed|panic))`)},
	{controllerReset, lazy.Compile(`^(?:hpsa|smartpqi) ` + pciAddress + `: .*(?:resetting |(lockup detected|controller (?:is )?offline))`)},
	{commandFailed, lazy.Compile(`^smartpqi ` + pciAddress + `: attempting TASK ABORT`)},
	{controllerReset, lazy.Compile(`^qla2xxx \[` + pciAddress + `.*(?:RESET ISSUED|ISP System Error)`)},

	{pcieFailed, lazy.Compile(`^\S+ ` + pciAddress + `\S* .*(?:Slot\S+ (?:Link Down|Card not present)|` +
		`severity=Uncorrect\w+ (\S+)|AER: .*Uncorrect\w+ (\S+) error|(containment event|device recovery failed))`)},
	{pcieFailed, lazy.Compile(`^(?:nvme|ahci) ` + pciAddress + `: .*(device inaccessible|controller unavailable)`)},

	{writesStopped, lazy.Compile(`^(?:EXT4-fs|XFS|FAT-fs) \(` + anyDisk +
		`\): .*(?:Remounting filesystem read-only|Shutting down filesystem|has been (?:shut down|set read-only))`)},
	{writesStopped, lazy.Compile(`^BTRFS \w+ \(device ` + anyDisk + `.*forced readonly`)},
	{writesStopped, lazy.Compile(`^WARNING: Pool '` + dev + `[^']+)' .*suspended`)},
	{writesStopped, lazy.Compile(`^device-mapper: thin: ` + dev + `[\d:]+): switching pool to (read-only|fail|out-of-data-space)`)},
	{taskBlocked, lazy.Compile(`^INFO: task ` + dev + `.+):\d+ blocked .*for more than`)},
}

var requestMessages = []message{
	{ioError, lazy.Compile(`^(?:\w+: )?([\w/ ]+) error, dev ` + anyDisk + `, sector \d+(?: op (\w+))?`)},
	{ioError, lazy.Compile(`^(Buffer) I/O error on dev(?:ice)? ` + anyDisk + `, (?:.*(read|write))?`)},
	{fileSystemError, lazy.Compile(`^EXT4-fs error \(device ` + anyDisk + `\)(?::| in) (\w+)`)},
	{fileSystemError, lazy.Compile(`^Aborting journal on device ` + anyDisk + `-\d+`)},
	{fileSystemError, lazy.Compile(`^XFS \(` + anyDisk + `\): .*(I/O error|orruption detected|CRC error)`)},
	{fileSystemError, lazy.Compile(`^BTRFS:? (?:error|critical) \(device ` + anyDisk + `.*?(errs:|errno=|transid|bad tree|corrupt)`)},
}

var poolMessages = []message{
	{ioError, lazy.Compile(`^zio pool=` + dev + `\S+) (vdev=\S+ error=\d+ type=\d+)`)},
	{ioError, lazy.Compile(`^md/raid\d*:` + dev + `\w+): .*(?:unrecoverable I/O|not correctable)`)},
}

var correctedMessages = []message{
	{pcieCorrected, lazy.Compile(`^\S+ ` + pciAddress + `: .*severity=Correct`)},
}

// anyOf joins formats for journalctl, which refuses a repeated group name. disks limits the block devices.
func anyOf(messages []message, disks string) string {
	var all []string
	for _, m := range messages {
		pattern := strings.Replace(m.pattern.String(), anyDisk, disks, 1)
		all = append(all, strings.Replace(pattern, dev, "(", 1))
	}
	return strings.Join(all, "|")
}

// deviceError is an error that the kernel has logged for a device.
type deviceError struct {
	class errorClass
	// name is the kernel's name of the device, without a partition.
	name, detail string
	device       Device
}

func parseDiskError(line string) (deviceError, bool) {
	return parseDeviceError(line, requestMessages, poolMessages, correctedMessages, deviceMessages)
}

func parseDeviceError(line string, tables ...[]message) (deviceError, bool) {
	for _, table := range tables {
		for _, m := range table {
			groups := m.pattern.FindStringSubmatch(line)
			if groups == nil {
				continue
			}
			at := m.pattern.Compiled().SubexpIndex("dev")
			name := wholeDisk(groups[at])
			groups[at] = ""
			return deviceError{class: m.class, name: name, detail: strings.Join(groups[1:], "")}, true
		}
	}
	return deviceError{}, false
}

var partition = lazy.Compile(`^(?:([sv]d[a-z]{1,2})\d+|((?:nvme\d+n|mmcblk|md|loop|nbd|rbd|zd)\d+)p\d+)$`)

func wholeDisk(name string) string {
	if m := partition.FindStringSubmatch(name); m != nil {
		return cmp.Or(m[1], m[2])
	}
	return name
}
