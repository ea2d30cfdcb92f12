package hardware

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

const (
	espMount = "/boot/efi"
	efiDir   = "/sys/firmware/efi"
)

// The firmware's boot entries.
const (
	grubEntry = iota
	removableEntry
	systemdEntry
)

var entries = []struct{ label, file string }{
	grubEntry:      {"proxmox", "/EFI/proxmox/grubx64.efi"},
	removableEntry: {"UEFI OS", "/EFI/BOOT/BOOTX64.efi"},
	systemdEntry:   {"Linux Boot Manager", "/EFI/systemd/systemd-bootx64.efi"},
}

// hasPartitionAt reports whether an EFI system partition is mounted on a folder.
func (s *Startup) hasPartitionAt(dir string) bool {
	_, is := s.m.FS.Mounted(dir).(*fat)
	return is
}

func (s *Startup) mounted() bool { return s.m.FS.Mounted(espMount) != nil }

func (s *Startup) mountESP() error {
	if s.mounted() {
		return nil
	}
	esp := s.firmwareESP.Load()
	if !strings.Contains(s.read("/etc/fstab"), esp.on.PartUUID) {
		esp = s.esp
	}
	return errors.Join(s.m.FS.MkdirAll(espMount, 0o755), s.m.FS.Mount(espMount, esp))
}

func (s *Startup) setEntry(entry int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entry = entry
}

// startLoader assumes the worst of a GRUB that is older than its package. A real one fails if its modules were replaced, or if
// it meets LVM metadata that it cannot read.
func (s *Startup) startLoader() error {
	for _, dir := range s.m.FS.Mounts() {
		if dir != espMount && s.hasPartitionAt(dir) {
			_ = s.m.FS.Unmount(dir) // the power was cut while it was mounted
		}
	}
	gone := s.loader.exists(efiDir) && !s.loader.exists(espDevice)
	if s.loader.esp() {
		gone = s.loader.bootPartition() == nil
	}
	if gone {
		return errors.New("no bootable device: the EFI system partition is gone")
	}
	if s.loader.esp() || !s.loader.exists(efiDir) {
		return nil
	}
	s.mu.Lock()
	entry := s.entry
	s.started = entry
	s.mu.Unlock()
	image, err := s.firmwareESP.Load().disk.ReadFile(entries[entry].file)
	switch {
	case err != nil:
		return fmt.Errorf("no bootable device: %w", err)
	case entry == systemdEntry:
		return errors.New("systemd-boot has no kernel to offer")
	case string(image) != s.grubImage():
		return errors.New("an old GRUB stops at its rescue prompt")
	}
	return s.mountESP()
}

func (s *Startup) efibootmgr(_ context.Context, p *machine.Proc) int {
	if !s.loader.exists(efiDir) {
		return p.Fail(2, "EFI variables are not supported on this system.")
	}
	if len(p.Args()) > 0 && !slices.Equal(p.Args(), []string{"-v"}) {
		return p.Fail(2, "not simulated: anything but -v")
	}
	s.mu.Lock()
	order := slices.Compact([]int{s.entry, s.started})
	s.mu.Unlock()
	var numbers []string
	for _, i := range order {
		numbers = append(numbers, fmt.Sprintf("%04d", i))
	}
	p.Printf("BootCurrent: %s\nBootOrder: %s\n", numbers[len(numbers)-1], strings.Join(numbers, ","))
	on := s.firmwareESP.Load().on
	for _, i := range order {
		file := strings.ReplaceAll(entries[i].file, "/", `\`)
		p.Printf("Boot%04d* %s\tHD(%d,GPT,%s,0x800,0x200000)/File(%s)\n", i, entries[i].label, on.Number, on.PartUUID, file)
	}
	return 0
}

func (s *Startup) mount(ctx context.Context, p *machine.Proc) int {
	switch {
	case p.UID == 0 && len(p.Args()) == 4 && slices.Equal(p.Args()[:2], []string{"-t", "vfat"}) && strings.HasPrefix(p.Args()[2], byUUID):
		f := s.loader.open(p.Args()[2])
		if f == nil {
			return p.Fail(32, "%s: can't read superblock on %s.", p.Args()[3], p.Args()[2])
		}
		return exit(p, s.m.FS.Mount(p.Args()[3], f))
	case p.UID == 0 && len(p.Args()) == 2 && p.Args()[1] == espMount && s.loader.open(p.Args()[0]) != nil:
		return exit(p, s.m.FS.Mount(espMount, s.loader.open(p.Args()[0])))
	case p.UID != 0 || !slices.Equal(p.Args(), []string{espMount}):
		return machine.Mount(ctx, p)
	case !strings.Contains(s.read("/etc/fstab"), espMount):
		return p.Fail(1, "%s: can't find in /etc/fstab.", espMount)
	case s.mounted():
		return p.Fail(32, "%s: /dev/sda2 already mounted on %[1]s.", espMount)
	}
	return exit(p, s.mountESP())
}

func (s *Startup) umount(ctx context.Context, p *machine.Proc) int {
	if p.UID != 0 || len(p.Args()) != 1 || !s.hasPartitionAt(p.Args()[0]) {
		return machine.Umount(ctx, p)
	}
	return exit(p, s.m.FS.Unmount(p.Args()[0]))
}
