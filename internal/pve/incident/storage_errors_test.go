package incident

import (
	"fmt"
	"strings"
	"testing"
)

func readError(disk string) string {
	return "I/O error, dev " + disk + ", sector 2048 op 0x0:(READ) flags 0x0 phys_seg 1 prio class 0"
}

func devices(lines ...string) func(*world) {
	return func(w *world) { w.pve1.text["i_devices"] = strings.Join(lines, "\n") + "\n" }
}

// disk is what sysfs shows of a disk behind a port such as ata3 or usb1.
func disk(name, port, wwid string) string {
	return fmt.Sprintf("%s/device/wwid:%s\n../devices/pci0000:00/0000:00:17.0/%s/host2/target2:0:0/2:0:0:0/block/%[1]s", name, wwid, port)
}

// loggedAtLastBoot logs a line eleven days before the mark, where only the read of the boot's errors finds it.
func loggedAtLastBoot(line string) func(*world) {
	return func(w *world) {
		then := newWorld().pve1
		then.kernel(then.booted+9, line)
		w.pve1.text["i_boot_errors"] = then.text["i_controllers"] + then.text["i_requests"] + then.text["i_iommu"] + then.text["i_hardware"]
	}
}

// Each line has the device and the kernel's message.
const storageErrorLines = `nvme0 nvme nvme0: controller is down; will reset: CSTS=0xffffffff, PCI_STATUS=0xffff
nvme0 nvme nvme0: I/O tag 12 (100c) opcode 0x2 (I/O Cmd) QID 3 timeout, reset controller
nvme0 nvme nvme0: I/O 12 QID 3 timeout, aborting
nvme1 nvme nvme1: Disabling device after reset failure: -19
nvme1 nvme nvme1: Device not ready; aborting initialisation, CSTS=0x0
nvme1n1 block nvme1n1: no available path - failing I/O
0000-01-00.0 nvme 0000:01:00.0: Unable to change power state from D3cold to D0, device inaccessible
ata3 ata3.00: exception Emask 0x0 SAct 0x40 SErr 0x0 action 0x6 frozen
ata3 ata3.00: failed command: WRITE FPDMA QUEUED
ata3 ata3: hard resetting link
ata3 ata3: COMRESET failed (errno=-16)
ata3 ata3.00: disable device
0-0-1-0 sd 0:0:1:0: Device offlined - not ready after error recovery
0-0-1-0 sd 0:0:1:0: rejecting I/O to offline device
0-0-1-0 sd 0:0:1:0: [sdb] Synchronize Cache(10) failed: Result: hostbyte=DID_NO_CONNECT driverbyte=DRIVER_OK
0-0-1-0 sd 0:0:1:0: [sdb] tag#7 timing out command, waited 180s
0-0-1 scsi target0:0:1: attempting target reset! scmd(0x00000000c0ffee00)
mpt3sas_cm0 mpt3sas_cm0: fault_state(0x5862)!
mpt3sas_cm0 mpt3sas_cm0: sending diag reset !!
mpt2sas_cm0 mpt2sas_cm0: removing handle(0x000a), sas_addr(0x4433221101000000)
0000-18-00.0 megaraid_sas 0000:18:00.0: resetting fusion adapter scsi0.
0000-18-00.0 megaraid_sas 0000:18:00.0: FW in FAULT state Fault code:0x10000 subcode:0x0 func:megasas_wait
aacraid aacraid: Host adapter abort request.
aacraid aacraid: Host bus reset request. SCSI hang ?
aacraid aacraid 0000:3b:00.0: Issuing IOP reset
0000-03-00.0 hpsa 0000:03:00.0: scsi 0:1:0:0: resetting logical  Direct-Access
0000-03-00.0 hpsa 0000:03:00.0: Controller lockup detected: 0xffff0000 after 30
0000-5c-00.0 smartpqi 0000:5c:00.0: controller offline: reason code 0x4 (no controller heartbeat detected)
0000-00-1c.0 pcieport 0000:00:1c.0: pciehp: Slot(4): Link Down
0000-00-1c.0 pcieport 0000:00:1c.0: PCIe Bus Error: severity=Uncorrectable (Fatal), type=Transaction Layer, (Receiver ID)
0000-00-1c.0 pcieport 0000:00:1c.0: AER: Uncorrected (Non-Fatal) error received: 0000:01:00.0
sda blk_update_request: I/O error, dev sda, sector 8 op 0x1:(WRITE) flags 0x800
nvme0n1 critical medium error, dev nvme0n1, sector 8 op 0x0:(READ) flags 0x0
rbd0 I/O error, dev rbd0, sector 8 op 0x1:(WRITE) flags 0x0
dm-1 Buffer I/O error on dev dm-1, logical block 0, lost sync page write
sdb EXT4-fs error (device sdb1): ext4_journal_check_start:84: comm cron: Detected aborted journal
dm-1 Aborting journal on device dm-1-8.
dm-1 EXT4-fs (dm-1): Remounting filesystem read-only
loop0 EXT4-fs (loop0): Remounting filesystem read-only
nvme0n1 XFS (nvme0n1p3): log I/O error -5
md0 XFS (md0): Filesystem has been shut down due to log error (0x2).
sda BTRFS info (device sda3 state EA): forced readonly
sda BTRFS error (device sda3): bdev /dev/sda3 errs: wr 1, rd 0, flush 0, corrupt 0, gen 0
rpool zio pool=rpool vdev=/dev/disk/by-id/ata-A-part3 error=5 type=2 offset=4096 size=4096 flags=1572992
tank WARNING: Pool 'tank' has encountered an uncorrectable I/O failure and has been suspended.
md0 md/raid1:md0: sda1: unrecoverable I/O read error for block 8
252-4 device-mapper: thin: 252:4: switching pool to read-only mode
txg_sync INFO: task txg_sync:512 blocked for more than 122 seconds.`

const noiseLines = `I/O error, dev fd0, sector 0 op 0x0:(READ) flags 0x0
Buffer I/O error on dev sr0, logical block 0, async page read
sr 1:0:0:0: rejecting I/O to offline device
I/O error, dev mmcblk0, sector 0 op 0x0:(READ) flags 0x0
I/O error, dev loop3, sector 8 op 0x1:(WRITE) flags 0x0
Buffer I/O error on dev zd16p1, logical block 0, async page read
EXT4-fs error (device rbd1): ext4_lookup:1855: inode #12: comm tar: deleted inode referenced: 13
EXT4-fs (dm-9): write access unavailable, skipping orphan cleanup
EXT4-fs (dm-1): re-mounted 0a1b ro. Quota mode: none.
EXT4-fs (sdb1): error count since last fsck: 2
BTRFS info (device sda3): bdev /dev/sda3 errs: wr 1, rd 0, flush 0, corrupt 0, gen 0
operation not supported error, dev nvme0n1, sector 8 op 0x9:(WRITE_ZEROES) flags 0x0
nvme nvme0: Shutdown timeout set to 8 seconds
nvme0: Identify(0x6), Invalid Field in Command (sct 0x0 / sc 0x2) DNR
sd 0:0:1:0: Power-on or device reset occurred
sd 0:0:1:0: [sdb] Synchronizing SCSI cache
mpt3sas_cm0: sending message unit reset !!
megaraid_sas 0000:18:00.0: Online Controller Reset(OCR)	: Enabled
pcieport 0000:00:1c.0: AER: Corrected error received: 0000:01:00.0
pcieport 0000:00:1c.0: DPC: error containment capabilities: Int Msg #0, RPExt+
e1000e 0000:00:1f.6 eno1: NIC Link is Down
usb 1-1: reset high-speed USB device number 2 using xhci_hcd
ata2: SATA link down (SStatus 4 SControl 300)`

func TestStorageMessages(t *testing.T) {
	var stories []story
	for line := range strings.SplitSeq(storageErrorLines, "\n") {
		device, text, _ := strings.Cut(line, " ")
		stories = append(stories, story{name: text, want: "storage_error:pve1:" + device, after: logs(99, text)})
	}
	for line := range strings.SplitSeq(noiseLines, "\n") {
		stories = append(stories, story{name: line, after: logs(99, line)})
	}
	tell(t, stories)
}

func TestStorageErrorsInContext(t *testing.T) {
	const sda, attached = "storage_error:pve1:sda", "sd 6:0:0:0: [sda] Attached SCSI removable disk"
	const corrupt = "EXT4-fs error (device dm-1): ext4_lookup:1855: comm tar: deleted inode referenced"
	fails := logs(99, readError("sda"))
	usb := disk("sda", "usb1", "")
	first := devices(disk("sda", "ata1", "naa.1"), disk("sdb", "ata2", "naa.2"))
	swapped := inOrder(reboots, devices(disk("sda", "ata1", "naa.2"), disk("sdb", "ata2", "naa.1")))
	noisy := inOrder(first, twice(readError("sda")))
	noisyAtBoot := inOrder(first, loggedAtLastBoot(readError("sda")))
	backup := runs(98, "vzdump:200", "OK")
	tell(t, []story{
		{name: "virtual media", before: devices(usb), after: fails},
		{name: "a stick is pulled", before: devices(usb, "sda/removable:1", "/dev/sda1 /mnt vfat"), after: inOrder(fails, devices())},
		{name: "a stick comes and goes", after: inOrder(logs(70, "scsi host6: usb-storage 1-1:1.0", attached), fails)},
		{name: "a stick's name is reused", before: devices(usb), after: inOrder(fails, swapped)},
		{name: "and that disk fails", want: sda, before: devices(usb), after: inOrder(swapped, logs(900, readError("sda")))},
		{name: "a mounted USB disk", want: sda, before: devices(usb, "/dev/sda1 /mnt/backup ext4"), after: fails},
		{name: "a RAID volume called removable", want: sda, after: inOrder(logs(70, "scsi host6: aacraid", attached), fails)},
		{name: "the port of an optical drive", before: devices(disk("sr0", "ata2", "")), after: logs(99, "ata2: hard resetting link")},
		{name: "the port of a disk", want: "storage_error:pve1:ata2", before: first, after: logs(99, "ata2: SATA link down")},
		{name: "a noisy disk is renamed", before: noisy, after: inOrder(fails, swapped, logs(900, readError("sdb")))},
		{name: "another disk gets its name", want: sda, before: noisy, after: inOrder(swapped, logs(900, readError("sda")))},
		{name: "a noisy disk fails to write", want: sda, before: noisy, after: logs(99, "I/O error, dev sda, sector 8 op 0x1:(WRITE)")},
		{name: "at every boot, renamed", before: noisyAtBoot, after: inOrder(swapped, logs(163, readError("sdb")))},
		{name: "at boot, another disk", want: sda, before: noisyAtBoot, after: inOrder(swapped, logs(163, readError("sda")))},
		{name: "at boot before, now in service", want: sda, before: noisyAtBoot, after: fails},
		{name: "read-only at shutdown", after: inOrder(shutsDown, fails, logs(99, "EXT4-fs (dm-1): Remounting filesystem read-only"))},
		{name: "a reset at shutdown", want: "storage_error:pve1:ata1", after: inOrder(shutsDown, logs(99, "ata1: hard resetting link"))},
		{name: "a container stops", after: inOrder(runs(98, "vzstop:200", "OK"), logs(99, "EXT4-fs (rbd0): Remounting filesystem read-only"))},
		{name: "the snapshot of a backup", after: inOrder(backup, logs(99, corrupt))},
		{name: "the root during a backup", want: "storage_error:pve1:dm-1", before: devices("dm-1/dm/name:pve-root"), after: inOrder(backup, logs(99, corrupt))},
		{name: "no passthrough", want: "storage_error:pve1:ata7", after: examples["passthrough"].after},
	})
}
