package hardware

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

const (
	defaultArguments = "quiet"
	sysModule        = "/sys/module/"
)

// modules are those of the kernel, with the defaults of the parameters that they show.
var modules = map[string]map[string]string{
	"zfs": {"zfs_arc_max": "0", "zfs_arc_min": "0"}, "kvm": {"ignore_msrs": "N"}, "vfio": nil, "vfio_iommu_type1": nil, "vfio_pci": nil,
	"nouveau": nil, "softdog": nil, "ipmi_watchdog": nil, "bonding": nil, "8021q": nil, "br_netfilter": nil, "dm_multipath": nil,
	"dm_thin_pool": nil, "iscsi_tcp": nil, "kvm_intel": {"nested": "Y"}, "msr": nil, "cpuid": nil,
}

// earlyModules are loaded by the initramfs, with its own copy of modprobe.d.
var earlyModules = []string{"zfs", "kvm"}

func (s *Startup) installKernel() error {
	s.m.Register("/usr/sbin/modprobe", s.modprobe)
	s.m.Register("/usr/sbin/modinfo", s.modinfo)
	return errors.Join(s.write("/etc/default/grub", "GRUB_DEFAULT=0\nGRUB_CMDLINE_LINUX_DEFAULT=\"quiet\"\nGRUB_CMDLINE_LINUX=\"\"\n"), s.startModules())
}

// readArguments takes the boot arguments from GRUB's files, which are shell scripts, into the menu.
func (l *Loader) readArguments(ctx context.Context, p *machine.Proc) int {
	const script = `for f in /etc/default/grub /etc/default/grub.d/*.cfg; do if [ -f "$f" ]; then . "$f"; fi; done
echo $GRUB_CMDLINE_LINUX $GRUB_CMDLINE_LINUX_DEFAULT
echo "terminal_output ${GRUB_TERMINAL:-gfxterm}"
echo "set timeout_style=${GRUB_TIMEOUT_STYLE:-menu}"
echo "set timeout=${GRUB_TIMEOUT:-5}"`
	var out strings.Builder
	code := l.m.Exec(ctx, machine.Proc{Argv: []string{"/bin/sh", "-c", script}, Env: p.Env, Stdin: strings.NewReader(""), Stdout: &out, Stderr: p.Stderr})
	if code == 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.arguments, l.settings, _ = strings.Cut(out.String(), "\n")
	}
	return code
}

func (l *Loader) commandLine(kernel string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.TrimSpace("/boot/vmlinuz-" + kernel + " root=/dev/mapper/pve-root ro " + l.arguments)
}

var panicSetting = regexp.MustCompile(`(?m)(?: |^kernel\.)panic *= *(-?\d+)`)

// startKernel starts with the arguments of the menu, and the modules of the initramfs and of the lists.
func (s *Startup) startKernel(kernel string) error {
	s.loader.mu.Lock()
	custom := s.loader.custom
	s.loader.mu.Unlock()
	line := "BOOT_IMAGE=" + cmp.Or(custom, s.loader.commandLine(kernel)) + "\n"
	s.m.ProcFile("/cmdline", func() []byte { return []byte(line) })
	afterPanic := "0"
	for _, m := range panicSetting.FindAllStringSubmatch(line+s.readAll("sysctl.d"), -1) {
		afterPanic = m[1]
	}
	s.m.ProcFile("/sys/kernel/panic", func() []byte { return []byte(afterPanic + "\n") })
	return s.startModules()
}

func (s *Startup) startModules() (err error) {
	for name := range modules {
		err = errors.Join(err, s.m.FS.RemoveAll(sysModule+name))
	}
	s.mu.Lock()
	early := s.earlyConfig
	s.mu.Unlock()
	for _, name := range earlyModules {
		if !strings.Contains(early, "blacklist "+name+"\n") {
			err = errors.Join(err, s.load(name, early))
		}
	}
	config := s.readAll("modprobe.d")
	for line := range strings.Lines(s.read("/etc/modules") + "\n" + s.readAll("modules-load.d")) {
		if name := strings.TrimSpace(line); !strings.Contains(config, "blacklist "+name+"\n") {
			_ = s.load(name, config) // the boot goes on without a module that does not exist
		}
	}
	return err
}

// readAll joins the configuration files of a kind, such as modprobe.d.
func (s *Startup) readAll(kind string) (text string) {
	for _, file := range s.m.ConfFiles(kind) {
		text += s.read(file) + "\n"
	}
	return text
}

// StandInForModule lets the kernel have a module that the lab does not know.
func (s *Startup) StandInForModule(name string) {
	s.otherModules.Store(strings.ReplaceAll(name, "-", "_"), true)
}

func (s *Startup) hasModule(name string) bool {
	if _, known := modules[name]; known || name == "vfio_virqfd" { // which has been a part of vfio since Linux 6.2
		return known
	}
	_, wanted := s.otherModules.Load(name)
	if wanted {
		s.m.NotTried("the kernel module " + name)
	}
	return wanted
}

func (s *Startup) load(name, config string) error {
	name = strings.ReplaceAll(name, "-", "_")
	defaults := modules[name]
	switch {
	case !s.hasModule(name):
		return errors.New("Module " + name + " not found")
	case s.loader.exists(sysModule + name):
		return nil
	}
	err := s.m.FS.MkdirAll(sysModule+name, 0o755)
	for parameter, value := range defaults {
		for line := range strings.Lines(config) {
			if _, rest, set := strings.Cut(line, " "+parameter+"="); set && strings.HasPrefix(line, "options "+name+" ") {
				value, _, _ = strings.Cut(strings.TrimSpace(rest), " ")
			}
		}
		if defaults[parameter] == "N" {
			value = strings.NewReplacer("1", "Y", "0", "N").Replace(value)
		}
		err = errors.Join(err, s.write(sysModule+name+"/parameters/"+parameter, value+"\n"))
	}
	return err
}

func (s *Startup) modprobe(_ context.Context, p *machine.Proc) int {
	if len(p.Args()) != 1 {
		return p.Fail(1, "not simulated: anything but the name of one module, and -c")
	}
	if p.Args()[0] == "-c" {
		p.Printf("%s", s.readAll("modprobe.d"))
		return 0
	}
	if name := strings.ReplaceAll(p.Args()[0], "-", "_"); !s.hasModule(name) && name != "vfio_virqfd" {
		return p.Fail(1, "Module %s not found: other modules are not simulated", name)
	}
	return exit(p, s.load(p.Args()[0], s.readAll("modprobe.d")))
}

func (s *Startup) modinfo(_ context.Context, p *machine.Proc) int {
	name, simulated := strings.CutPrefix(strings.Join(p.Args(), " "), "-F name ")
	if !simulated {
		return p.Fail(1, "not simulated: anything but -F name")
	}
	name = strings.ReplaceAll(name, "-", "_")
	if !s.hasModule(name) {
		return p.Fail(1, "ERROR: Module %s not found.", name)
	}
	p.Println(name)
	return 0
}
