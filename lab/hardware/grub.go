package hardware

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/machine"
)

const (
	efiGrub, biosGrub = "grub-efi-amd64", "grub-pc"
	oldGrub, newGrub  = "2.06-13+pmx7", "2.12-9+pmx2"
	efiTarget         = "x86_64-efi"
	biosTarget        = "i386-pc"

	espDevice = byUUID + disk.SystemESP

	debconfDir   = "/var/cache/debconf/"
	askRemovable = "grub2/force_efi_extra_removable"
	askDevices   = "grub-pc/install_devices"
)

func (s *Startup) installGrub(ctx context.Context) error {
	err := errors.Join(s.m.FS.MkdirAll(efiDir, 0o755), s.write(debconfDir+askRemovable, "true"), s.write(espDevice, ""))
	if !s.loader.esp() {
		err = errors.Join(err, s.mountESP(),
			s.write("/etc/fstab", s.read("/etc/fstab")+"UUID=3C2A-91F4 /boot/efi vfat defaults 0 1\n"))
	}
	return errors.Join(err, s.useGrub(ctx, efiGrub, biosGrub))
}

// useGrub installs one of the two packages whose scripts write GRUB, in place of the other.
func (s *Startup) useGrub(ctx context.Context, name, other string) error {
	p := s.provide(machine.Package{Name: name, Conflicts: []string{other}, OnInstall: func(ctx context.Context, _ *machine.Machine) error {
		return s.setUpGrub(ctx, name)
	}}, oldGrub, newGrub)
	return errors.Join(s.m.Remove(ctx, other, true), s.m.Install(ctx, p))
}

// setUpGrub is the package's script. The modules of both platforms come with either package, as proxmox-grub needs both.
func (s *Startup) setUpGrub(ctx context.Context, name string) (err error) {
	p, _ := s.m.Installed(name)
	for _, target := range []string{efiTarget, biosTarget} {
		err = errors.Join(err, s.write("/usr/lib/grub/"+target+"/modinfo.sh", "grub_package_version="+p.Version+"\n"))
	}
	switch device := s.read(debconfDir + askDevices); {
	case s.loader.esp():
	case name == efiGrub:
		if failed := s.writeGrub(s.read(debconfDir+askRemovable) == "true"); failed != nil {
			fmt.Fprintf(machine.ScriptOutput(ctx), "grub-install: error: %v.\n", failed) // and dpkg goes on
		}
	case !s.loader.exists(device):
		return fmt.Errorf("%s does not exist, so GRUB cannot be written to it", device)
	default:
		err = errors.Join(err, s.copyModules(biosTarget))
	}
	return errors.Join(err, s.loader.writeMenu())
}

func (s *Startup) grubImage() string {
	return "image of " + s.read("/usr/lib/grub/"+efiTarget+"/modinfo.sh")
}

func (s *Startup) copyModules(target string) error {
	return s.write("/boot/grub/"+target+"/modinfo.sh", s.read("/usr/lib/grub/"+target+"/modinfo.sh"))
}

func (s *Startup) writeGrub(removable bool) error {
	if !s.mounted() {
		return errors.New("cannot find EFI directory")
	}
	image := s.grubImage()
	err := errors.Join(s.copyModules(efiTarget), s.write("/boot/grub/"+efiTarget+"/core.efi", image), s.write(espMount+entries[grubEntry].file, image))
	if removable {
		err = errors.Join(err, s.write(espMount+entries[removableEntry].file, image))
	}
	return err
}

func (s *Startup) grubInstall(_ context.Context, p *machine.Proc) int {
	for _, arg := range p.Args() {
		if !slices.Contains([]string{"--target=" + efiTarget, "--bootloader-id=proxmox", "--no-nvram", "--force-extra-removable"}, arg) {
			return p.Fail(1, "%s is not simulated", arg)
		}
	}
	if s.loader.esp() {
		return p.Fail(1, "disabled on a system that boots through proxmox-boot-tool")
	}
	err := s.writeGrub(slices.Contains(p.Args(), "--force-extra-removable"))
	if err == nil && !slices.Contains(p.Args(), "--no-nvram") {
		s.setEntry(grubEntry)
		if mounted, ok := s.m.FS.Mounted(espMount).(*fat); ok {
			s.firmwareESP.Store(mounted)
		}
	}
	return exit(p, err)
}

// menu is the text of grub.cfg for some kernels, which are in ascending order.
func (l *Loader) menu(kernels []string) string {
	var b strings.Builder
	l.mu.Lock()
	fmt.Fprintf(&b, "set default=\"%s\"\n%s### BEGIN /etc/grub.d/10_linux ###\n", cmp.Or(l.pinned, "0"), l.settings)
	l.mu.Unlock()
	slices.Reverse(kernels)
	for i, k := range slices.Concat(kernels[:min(len(kernels), 1)], kernels) { // the newest has a second entry at the top
		id := k
		if i == 0 {
			id = "simple"
		}
		fmt.Fprintf(&b, "menuentry 'Proxmox VE, with Linux %s' --id '%s' {\n\tlinux\t%s\n", k, id, l.commandLine(k))
		if l.exists("/boot/initrd.img-" + k) {
			fmt.Fprintf(&b, "\tinitrd\t/boot/initrd.img-%s\n", k)
		}
		b.WriteString("}\n")
	}
	return b.String() + "### BEGIN /etc/grub.d/41_custom ###\nsource $prefix/custom.cfg\n"
}

func (l *Loader) writeMenu() error {
	return errors.Join(l.m.FS.MkdirAll("/boot/grub", 0o755), l.m.FS.WriteFile("/boot/grub/grub.cfg", []byte(l.menu(l.Listed())), 0o644))
}

func (s *Startup) updateGrub(ctx context.Context, p *machine.Proc) int {
	if !s.loader.esp() { // the menu on an ESP needs a refresh
		if code := s.loader.readArguments(ctx, p); code != 0 {
			return code
		}
	}
	return s.loader.updateGrub(p)
}

func (s *Startup) debconfShow(ctx context.Context, p *machine.Proc) int {
	for _, name := range p.Args() {
		if name != efiGrub && name != biosGrub && name != "grub-efi-arm64" { // no node of the lab has the last one
			machine.Omitted(ctx, p)
		}
		for _, question := range map[string][]string{efiGrub: {askRemovable}, biosGrub: {askRemovable, askDevices}}[name] {
			if s.has(name) {
				p.Printf("* %s: %s\n", question, s.read(debconfDir+question))
			}
		}
	}
	return 0
}

func (s *Startup) debconfSet(ctx context.Context, p *machine.Proc) int {
	text, err := p.ReadInput("-")
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) >= 3 && (f[1] == askRemovable || f[1] == askDevices) {
			err = errors.Join(err, p.View().WriteFile(debconfDir+f[1], []byte(strings.Join(f[3:], " ")), 0o644))
		} else if len(f) >= 3 {
			machine.Omitted(ctx, p)
		}
	}
	return exit(p, err)
}
