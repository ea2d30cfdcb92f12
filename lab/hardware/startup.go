package hardware

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/machine"
)

// Startup is what a node needs between power-on and its first login, besides a kernel: GRUB, drivers, NIC names and networking.
// Its state is in the node's files and packages, so that whatever repairs a real node repairs it.
type Startup struct {
	m      *machine.Machine
	loader *Loader
	disks  *disk.Disks
	// esp is the installer's EFI system partition, mounted or not. firmwareESP is the partition that the boot entries name.
	esp         *fat
	firmwareESP atomic.Pointer[fat]

	mu sync.Mutex
	// entry is the firmware's first choice, and started the one that it took last.
	entry, started int
	cards          []string // present names, by slot
	drivers        []string // DKMS modules
	running        config   // of the network
	earlyConfig    string   // the copy of modprobe.d in the initramfs

	around   Surroundings
	cables   []map[int][]netip.Prefix // by slot, as NIC.Networks
	astray   sync.Map                 // whether a cable leads nowhere, by slot
	removed  sync.Map                 // when an interface was last removed, by name
	plugged  sync.Map                 // the bridge of each guest's port with a tag, by Tap
	rewired  atomic.Bool
	applying sync.Mutex

	defaultNames sync.Map // of added NICs, by slot

	otherModules sync.Map // see StandInForModule
}

// InstallStartup makes a node boot by UEFI: through proxmox-boot-tool if the loader uses that, else by GRUB from /boot/efi.
func InstallStartup(ctx context.Context, m *machine.Machine, l *Loader, disks *disk.Disks) (*Startup, error) {
	s := &Startup{m: m, loader: l, disks: disks, esp: l.place(disks.InstalledESP())}
	s.firmwareESP.Store(s.esp)
	s.around.Bonds = &Bonds{m: m}
	s.adopt()
	l.refresh() // the node may come with pins
	for name, program := range map[string]machine.Program{
		"/usr/sbin/grub-install": s.grubInstall, "/usr/sbin/update-grub": s.updateGrub, "/usr/sbin/update-initramfs": s.updateInitramfs,
		"/usr/sbin/ifquery": s.ifquery, "/usr/sbin/bridge": s.bridge,
		"udevadm": s.udevadm, "efibootmgr": s.efibootmgr, "mount": s.mount, "umount": s.umount,
		"debconf-show": s.debconfShow, "debconf-set-selections": s.debconfSet,
	} {
		m.Register(name, program)
	}
	return s, errors.Join(s.installGrub(ctx), l.syncPartitions(io.Discard), s.installCards(), s.installKernel())
}

// Boot starts a kernel. An error is why the node never answers, as its console would show it.
func (s *Startup) Boot(kernel string) error {
	if err := errors.Join(s.startLoader(), s.startKernel(kernel), s.mountAll(), s.commitNetwork()); err != nil {
		return err
	}
	unit, _ := s.m.Unit("networking.service")
	switch {
	case s.read(crypttab) != "" && s.trixie() && !s.has("systemd-cryptsetup"):
		return errors.New("emergency mode: an encrypted volume did not appear")
	case asksForPassphrase.MatchString(s.read(crypttab)) && !s.has("clevis-initramfs"):
		return errors.New("the initramfs waits for a passphrase")
	case s.has(driverPackage) && !s.loader.exists(driverFile(nicDriver, kernel)):
		return errors.New("the NIC has no driver")
	case !unit.Enabled:
		return errors.New("networking.service is disabled")
	case s.trixie() && s.hookRestartsFRR():
		return errors.New("networking.service and frr.service wait for each other")
	}
	if err := s.nameCards(kernel); err != nil {
		return err
	}
	return s.startNetwork()
}

// mountAll fails if a line of /etc/fstab that the boot depends on names a device that does not exist.
func (s *Startup) mountAll() error {
	for line := range strings.Lines(s.read("/etc/fstab")) {
		f := strings.Fields(strings.Replace(line, "UUID=", "/dev/disk/by-uuid/", 1))
		if len(f) < 4 || f[2] == "swap" || strings.Contains(f[3], "nofail") || strings.Contains(f[3], "noauto") {
			continue
		}
		if strings.HasPrefix(f[0], "/dev/") && !s.loader.exists(f[0]) {
			return errors.New("emergency mode: timed out waiting for " + f[0])
		}
	}
	return nil
}

var (
	// asksForPassphrase matches a volume without a key file, and without options that could unlock it or let the boot continue.
	asksForPassphrase = regexp.MustCompile(`(?m)^\w\S* +\S+ +none +((luks|discard|initramfs),?)+$`)

	frrRestart = regexp.MustCompile(`(?m)^\s*(post-up )?(/usr/bin/)?systemctl restart frr`)
	postUp     = regexp.MustCompile(`(?m)^\s*post-up (/usr/local/\S+)`)
)

// hookRestartsFRR looks at the configuration, the scripts that it calls, and those of if-up.d.
func (s *Startup) hookRestartsFRR() bool {
	const hooks = "/etc/network/if-up.d/"
	files := []string{interfacesFile}
	for _, m := range postUp.FindAllStringSubmatch(s.read(interfacesFile), -1) {
		files = append(files, m[1])
	}
	list, _ := s.m.FS.ReadDir(hooks) // it need not exist
	for _, entry := range list {
		files = append(files, hooks+entry.Name)
	}
	return slices.ContainsFunc(files, func(name string) bool { return frrRestart.MatchString(s.read(name)) })
}

// trixie reports whether the systemd of Debian 13 is installed.
func (s *Startup) trixie() bool {
	p, _ := s.m.Installed("systemd")
	return machine.CompareVersions(p.Version, "257") >= 0
}

func (s *Startup) has(name string) bool {
	_, ok := s.m.Installed(name)
	return ok
}

// read is a file's content; "" if it is missing.
func (s *Startup) read(name string) string { return s.loader.text(name) }

func (s *Startup) write(name, text string) error {
	return errors.Join(s.m.FS.MkdirAll(path.Dir(name), 0o755), s.m.FS.WriteFile(name, []byte(text), 0o644))
}

// provide puts a package into the repositories of both releases, and returns it in the version of the installed one.
func (s *Startup) provide(p machine.Package, bookworm, trixie string) machine.Package {
	p.Repo, p.Origin = "pve", "Proxmox:stable"
	p.Files = map[string]string{"/usr/share/doc/" + p.Name + "/changelog.Debian.gz": ""}
	p.Version, p.Suite = trixie, "trixie"
	if !s.trixie() {
		s.m.Publish(p)
		p.Version, p.Suite = bookworm, "bookworm"
	}
	s.m.Offer(p)
	return p
}

// exit is the status of a program that ends with err.
func exit(p *machine.Proc, err error) int {
	if err != nil {
		return p.Fail(1, "error: %v", err)
	}
	return 0
}

func (s *Startup) updateInitramfs(ctx context.Context, p *machine.Proc) int {
	kernels, args := s.loader.kernels(), p.Args()
	if i := slices.Index(args, "-k"); i < 0 || i+1 == len(args) {
		kernels = kernels[max(len(kernels)-1, 0):]
	} else if args[i+1] != "all" {
		kernels = args[i+1 : i+2]
	}
	config := s.readAll("modprobe.d")
	s.mu.Lock()
	s.earlyConfig = config
	s.mu.Unlock()
	var err error
	for _, k := range kernels {
		p.Println("update-initramfs: Generating /boot/initrd.img-" + k)
		err = errors.Join(err, p.View().WriteFile("/boot/initrd.img-"+k, []byte("initramfs\n"), 0o644))
	}
	if err != nil || !s.loader.hasList() {
		return exit(p, err)
	}
	// The hook proxmox-boot-sync.
	return s.m.Exec(ctx, machine.Proc{Argv: []string{"/usr/sbin/proxmox-boot-tool", "refresh"}, Dir: "/", Stdout: p.Stdout, Stderr: p.Stderr})
}
