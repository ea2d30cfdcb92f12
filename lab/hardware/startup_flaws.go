package hardware

import (
	"context"
	"errors"
	"path"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

const (
	crypttab = "/etc/crypttab"
	frrHook  = "\tpost-up /usr/bin/systemctl restart frr.service\n"
)

// Flaw is something in a node's setup that does no harm until an upgrade and the restart after it.
type Flaw struct {
	Name, Summary string
	// Add gives it to a node, and returns how to take it away.
	Add func(s *Startup, ctx context.Context) (undo func() error, err error)
}

// Flaws are all of them.
var Flaws = []Flaw{
	{"esp-unmounted", "/boot/efi is not mounted: after an upgrade of GRUB the node does not boot", (*Startup).unmountESP},
	{"esp-other", "the firmware starts a second EFI system partition, which no package updates: after an upgrade of GRUB the node does not boot", (*Startup).startOtherESP},
	{"grub-wrong-package", "a UEFI node has grub-pc: after an upgrade of GRUB it does not boot", (*Startup).wrongGrub},
	{"grub-removable", "the firmware starts EFI/BOOT, which no package updates: after an upgrade of GRUB the node does not boot", (*Startup).removableGrub},
	{"grub-disk-gone", "the node boots by BIOS, and grub-pc names a replaced disk: its upgrade fails", (*Startup).lostDisk},
	{"systemd-boot", "the unused package is installed: its upgrade takes over the boot, without a kernel", (*Startup).systemdBoot},
	{"nic-unpinned", "default rules name the first NIC: kernels from 6.14 on rename it", (*Startup).unpinCard},
	{"link-conflict", "a .link file that sorts first renames the first NIC at the next boot", (*Startup).conflictingLink},
	{"networking-disabled", "networking.service is disabled, as after a purge of ifupdown", (*Startup).disableNetworking},
	{"frr-post-up", "a post-up line restarts FRR: Proxmox VE 9 hangs at boot", (*Startup).restartFRR},
	{"dkms-no-headers", "the NICs need a DKMS module, and new kernels come without headers", (*Startup).driverWithoutHeaders},
	{"dkms-broken", "the NICs need a DKMS module that builds for no other kernel", (*Startup).brokenDriver},
	{"crypttab", "a volume is encrypted: Proxmox VE 9 does not boot without systemd-cryptsetup", (*Startup).encrypt},
}

func (s *Startup) unmountESP(context.Context) (func() error, error) {
	return s.mountESP, s.m.FS.Unmount(espMount)
}

// startOtherESP adds a disk with a copy of today's GRUB, as a hoster's installer does. The disk stays when the flaw is undone.
func (s *Startup) startOtherESP(context.Context) (func() error, error) {
	const uuid = "9E41-07BC"
	if s.loader.esp() || !s.loader.exists(efiDir) {
		return nil, errors.New("the node does not boot GRUB from /boot/efi")
	}
	if !s.loader.exists(byUUID + uuid) {
		s.loader.place(s.disks.AddESP(uuid))
	}
	other, file := s.loader.filesystem(uuid), entries[grubEntry].file
	s.firmwareESP.Store(other)
	return func() error { s.firmwareESP.Store(s.esp); return nil },
		errors.Join(s.write(byUUID+uuid, ""), other.disk.MkdirAll(path.Dir(file), 0o755), other.disk.WriteFile(file, []byte(s.grubImage()), 0o644))
}

func (s *Startup) wrongGrub(ctx context.Context) (func() error, error) {
	return func() error { return s.useGrub(context.WithoutCancel(ctx), efiGrub, biosGrub) },
		errors.Join(s.write(debconfDir+askDevices, "/dev/sda"), s.useGrub(ctx, biosGrub, efiGrub))
}

func (s *Startup) removableGrub(context.Context) (func() error, error) {
	s.setEntry(removableEntry)
	return func() error { s.setEntry(grubEntry); return s.write(debconfDir+askRemovable, "true") },
		errors.Join(s.startLoader(), s.write(debconfDir+askRemovable, "false"))
}

// lostDisk leaves a sound BIOS node when it is undone.
func (s *Startup) lostDisk(ctx context.Context) (func() error, error) {
	_, err := s.wrongGrub(ctx)
	return func() error { return s.write(debconfDir+askDevices, "/dev/sda") },
		errors.Join(err, s.m.FS.RemoveAll(efiDir), s.write(debconfDir+askDevices, "/dev/disk/by-id/ata-REPLACED"))
}

func (s *Startup) systemdBoot(ctx context.Context) (func() error, error) {
	file := espMount + entries[systemdEntry].file
	p := s.provide(machine.Package{
		Name: "systemd-boot",
		OnInstall: func(_ context.Context, m *machine.Machine) error {
			if p, _ := m.Installed("systemd-boot"); p.Suite != "trixie" || !s.mounted() {
				return nil
			}
			s.setEntry(systemdEntry)
			return s.write(file, "systemd-boot\n")
		},
		OnRemove: func(context.Context, *machine.Machine) error {
			if !s.loader.exists(file) {
				return nil
			}
			s.setEntry(grubEntry)
			return s.m.FS.Remove(file)
		},
	}, "252.39-1~deb12u1", "257.8-1~deb13u2")
	return func() error { return s.m.Remove(context.WithoutCancel(ctx), p.Name, true) }, s.m.Install(ctx, p)
}

func (s *Startup) unpinCard(context.Context) (func() error, error) {
	defer s.adopt()
	name := pathName(0, s.m.Kernel())
	config := strings.ReplaceAll(s.read(interfacesFile), s.cardNames()[0], name)
	return func() error { return s.write(installerPin(0), s.linkFile(0, name)) },
		errors.Join(s.m.FS.Remove(installerPin(0)), s.write(interfacesFile, config), s.renameCard(0, name))
}

func (s *Startup) conflictingLink(context.Context) (func() error, error) {
	file := linkDirs[2] + "10-cloud-init-eth0.link"
	return func() error { return s.m.FS.RemoveAll(file) }, s.write(file, s.linkFile(0, "eth0"))
}

func (s *Startup) disableNetworking(context.Context) (func() error, error) {
	s.m.EnableUnit("networking.service", false)
	return func() error { s.m.EnableUnit("networking.service", true); return nil }, nil
}

func (s *Startup) restartFRR(context.Context) (func() error, error) {
	replace := func(from, to string) error {
		return s.write(interfacesFile, strings.Replace(s.read(interfacesFile), from, to, 1))
	}
	return func() error { return replace(frrHook, "") }, replace("\tbridge-stp", frrHook+"\tbridge-stp")
}

func (s *Startup) driverWithoutHeaders(ctx context.Context) (func() error, error) {
	return func() error { return s.m.Remove(context.WithoutCancel(ctx), driverPackage, true) }, s.InstallDriver(ctx, nicDriver, false)
}

func (s *Startup) brokenDriver(ctx context.Context) (func() error, error) {
	return func() error { return s.m.FS.RemoveAll(driverLimit) }, errors.Join(s.InstallDriver(ctx, nicDriver, false), s.write(driverLimit, s.m.Kernel()))
}

func (s *Startup) encrypt(context.Context) (func() error, error) {
	s.m.Publish(machine.Package{Name: "systemd-cryptsetup", Version: "257.8-1~deb13u2", Repo: "debian", Suite: "trixie"})
	err := errors.Join(s.write("/etc/keys/data", "key"), s.write(crypttab, "data /dev/sdb1 /etc/keys/data luks\n"))
	return func() error { return s.m.FS.RemoveAll(crypttab) }, err
}
