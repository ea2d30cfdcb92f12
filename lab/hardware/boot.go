package hardware

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// Loader is the boot loader of a Proxmox node with proxmox-boot-tool, which configures it.
type Loader struct {
	m          *machine.Machine
	partitions partitionSet

	mu sync.Mutex
	// pinned is the kernel that the loader's own configuration names, as of the last refresh. Without ESPs, pin and unpin set it.
	pinned string
	// stale: the loader was never told of newer kernels. hang is the kernel that hangs; any but sound does if it is "*". late
	// says that it does so once the first units have run.
	stale bool
	hang  string
	sound string
	late  bool
	// arguments are those in the menu, as of the last update-grub or refresh. settings are the lines before its entries.
	arguments, settings string
	// custom is the command line of the last boot, if that came from custom.cfg.
	custom string
}

// Files of proxmox-boot-tool.
const (
	espList    = "/etc/kernel/proxmox-boot-uuids"
	pinFile    = "/etc/kernel/proxmox-boot-pin"
	onceFile   = "/etc/kernel/next-boot-pin"
	manualFile = "/etc/kernel/proxmox-boot-manual-kernels"
)

// InstallLoader gives a node its boot loader: GRUB on the root file system, or with esp on an EFI system partition, where
// nothing counts before a refresh.
func InstallLoader(m *machine.Machine, esp bool) (*Loader, error) {
	l := &Loader{m: m, arguments: defaultArguments, partitions: partitionSet{byUUID: map[string]*fat{}}}
	err := m.FS.MkdirAll("/etc/kernel", 0o755)
	if esp {
		err = errors.Join(err, m.FS.WriteFile(espList, []byte("3C2A-91F4\n"), 0o644))
	}
	m.Register("/usr/sbin/proxmox-boot-tool", l.program)
	m.Register("grub-fstest", l.grubFstest)
	m.Register("/usr/sbin/fsck.fat", l.fsckFAT)
	// What is pinned for one start is taken back by a unit, once that start has come far enough, and not by the boot loader.
	m.AddUnit(machine.Unit{
		Name: "proxmox-boot-cleanup.service", Description: "Clean up bootloader next-boot setting", Enabled: true, Oneshot: true,
		Condition: func() bool { return l.first(onceFile) != "" || l.exists(onceFile) },
		OnStart:   func(context.Context) error { l.cleanUp(); return nil },
	})
	return l, err
}

// Boot decides how the node comes up.
func (l *Loader) Boot() machine.Boot {
	f := l.filesystem(path.Base(espDevice))
	if l.esp() {
		f = cmp.Or(l.bootPartition(), f)
	}
	kernel, custom := l.customChoice(f)
	if custom == "" {
		kernel = l.next(f)
	}
	if l.esp() && l.isCut(f, kernel) {
		return machine.Boot{Kernel: kernel, Stuck: true}
	}
	l.mu.Lock()
	l.custom = custom
	hangs := l.hang == kernel || l.hang == "*" && kernel != l.sound
	late := l.late
	l.mu.Unlock()
	if hangs && late {
		l.cleanUp()
	}
	return machine.Boot{Kernel: kernel, Stuck: hangs}
}

// next is the kernel that the boot loader takes.
func (l *Loader) next(f *fat) string {
	l.mu.Lock()
	stale := l.stale
	l.mu.Unlock()
	var pinned string
	kernels := l.kernels()
	if l.esp() {
		text, _ := f.disk.ReadFile(espMenu) // without a menu, the node does not get this far
		pinned, kernels = defaultEntry(string(text)), nil
		for _, m := range slices.Backward(menuImage.FindAllStringSubmatch(string(text), -1)) {
			kernels = append(kernels, m[1])
		}
	} else {
		pinned = l.takeDefault()
	}
	switch {
	case stale || len(kernels) == 0:
		return l.m.Kernel()
	case slices.Contains(kernels, pinned):
		return pinned
	}
	return kernels[len(kernels)-1]
}

// takeDefault is the entry that GRUB on the root file system starts. GRUB clears next_entry when it uses it.
func (l *Loader) takeDefault() string {
	const environment = "/boot/grub/grubenv"
	g := grubRun{esp: l.m.FS}
	if block, once, _ := g.stored(environment, "next_entry"); once != "" {
		block = strings.Replace(block, "next_entry="+once, "next_entry=", 1) + strings.Repeat("#", len(once))
		_ = l.m.FS.WriteFile(environment, []byte(block), 0o644) // GRUB boots even if it cannot write
		return once
	}
	_, saved, _ := g.stored(environment, "saved_entry")
	return strings.ReplaceAll(defaultEntry(l.text("/boot/grub/grub.cfg")), "${saved_entry}", saved)
}

var menuImage = regexp.MustCompile(`vmlinuz-(\S+)`)

func defaultEntry(menu string) string {
	line, _, _ := strings.Cut(menu, "\n")
	return strings.Trim(strings.TrimPrefix(line, "set default="), `"`)
}

// Listed are the kernels that the boot loader knows of.
func (l *Loader) Listed() []string {
	l.mu.Lock()
	stale := l.stale
	l.mu.Unlock()
	if stale {
		return []string{l.m.Kernel()}
	}
	return l.kernels()
}

// wanted is what the pins say.
func (l *Loader) wanted() string {
	if once := l.first(onceFile); once != "" {
		return once
	}
	return l.first(pinFile)
}

// SetStale decides whether the boot loader hears of other kernels than the one that runs.
func (l *Loader) SetStale(stale bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stale = stale
}

// SetHang lets a kernel hang at its start, with "*" all but the one that runs now, with "" none. With late it does so after the
// first units have run.
func (l *Loader) SetHang(kernel string, late bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hang, l.late, l.sound = kernel, late, l.m.Kernel()
}

// esp reports whether the node boots from partitions of proxmox-boot-tool.
func (l *Loader) esp() bool { return len(l.uuids()) > 0 }

// hasList is all that proxmox-boot-tool asks. With an empty list, its pins reach no boot loader.
func (l *Loader) hasList() bool { return l.exists(espList) }

func (l *Loader) exists(name string) bool {
	_, err := l.m.FS.Lstat(name)
	return err == nil
}

// text is a file's content; "" if it is missing.
func (l *Loader) text(name string) string {
	text, _ := l.m.FS.ReadFile(name)
	return string(text)
}

// first is the first line of a file.
func (l *Loader) first(name string) string {
	line, _, _ := strings.Cut(l.text(name), "\n")
	return strings.TrimSpace(line)
}

// kernels are those in /boot, oldest first.
func (l *Loader) kernels() []string { return kernelsIn(l.m.FS, "/boot") }

func kernelsIn(tree *vfs.Tree, folder string) []string {
	list, err := tree.ReadDir(folder)
	if err != nil {
		return nil
	}
	var out []string
	for _, entry := range list {
		if version, ok := strings.CutPrefix(entry.Name, "vmlinuz-"); ok && strings.HasSuffix(version, "-pve") {
			out = append(out, version)
		}
	}
	slices.SortFunc(out, compareKernels)
	return out
}

// compareKernels orders versions by their numbers.
func compareKernels(a, b string) int {
	split := func(s string) []string {
		return strings.FieldsFunc(s, func(r rune) bool { return r < '0' || r > '9' })
	}
	x, y := split(a), split(b)
	for i := range min(len(x), len(y)) {
		n, _ := strconv.Atoi(x[i])
		k, _ := strconv.Atoi(y[i])
		if n != k {
			return n - k
		}
	}
	return len(x) - len(y)
}

func (l *Loader) cleanUp() {
	_ = l.m.FS.Remove(onceFile)
	_ = l.syncPartitions(io.Discard) // the boot continues if the unit fails
	if !l.hasList() {
		_ = l.writeMenu()
	}
}

// refresh tells the boot loader what the pins say.
func (l *Loader) refresh() {
	if l.hasList() && !l.esp() {
		return
	}
	wanted := l.wanted()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pinned = wanted
}

// program is proxmox-boot-tool.
func (l *Loader) program(ctx context.Context, p *machine.Proc) int {
	args := p.Argv[1:]
	at := func(i int) string {
		if i < len(args) {
			return args[i]
		}
		return ""
	}
	switch at(0) {
	case "refresh":
		return l.refreshCommand(ctx, p)
	case "init":
		return l.initCommand(ctx, p, at(1), at(2))
	case "clean":
		present := slices.DeleteFunc(l.uuids(), func(uuid string) bool { return !l.exists(byUUID + uuid) })
		return exit(p, writeList(p, espList, present))
	case "status":
		return l.status(p)
	case "kernel", "kernels":
		return l.kernelCommand(p, args[1:])
	}
	return pvetool.Die(p, 1, "Invalid/unknown command '%s'.", at(0))
}

func (l *Loader) refreshCommand(ctx context.Context, p *machine.Proc) int {
	fmt.Fprintln(p.Stdout, "Running hook script 'proxmox-auto-removal'..")
	fmt.Fprintln(p.Stdout, "Running hook script 'zz-proxmox-boot'..")
	if !l.hasList() {
		return pvetool.Die(p, 0, "No %s found, skipping ESP sync.", espList)
	}
	if code := l.readArguments(ctx, p); code != 0 {
		return code
	}
	if err := l.syncPartitions(p.Stderr); err != nil {
		return pvetool.Die(p, 1, "%v", err)
	}
	return 0
}

func (l *Loader) initCommand(ctx context.Context, p *machine.Proc, device, mode string) int {
	f := l.open(device)
	if f == nil || mode != "grub" {
		return p.Fail(1, "not simulated: anything but init %sUUID grub, on a readable partition", byUUID)
	}
	if err := errors.Join(f.disk.MkdirAll("/grub", 0o755), writeList(p, espList, append(l.uuids(), f.uuid))); err != nil {
		return exit(p, err)
	}
	return l.refreshCommand(ctx, p)
}

// writeList writes each entry once, in sorted order.
func writeList(p *machine.Proc, file string, entries []string) error {
	text := ""
	for _, entry := range slices.Compact(slices.Sorted(slices.Values(entries))) {
		text += entry + "\n"
	}
	return p.View().WriteFile(file, []byte(text), 0o644)
}

func (l *Loader) status(p *machine.Proc) int {
	if !l.hasList() {
		return pvetool.Die(p, 2, "E: %s does not exist.", espList)
	}
	p.Println("System currently booted with uefi")
	for _, uuid := range l.uuids() {
		mountPoint := cmp.Or(p.Env["TMPDIR"], "/var/tmp") + "/espmounts/" + uuid
		err := errors.Join(p.View().MkdirAll(mountPoint, 0o755), p.View().Remove(mountPoint))
		if f := l.open(byUUID + uuid); f != nil && err == nil {
			p.Printf("%s is configured with: grub (versions: %s)\n", uuid, strings.Join(kernelsIn(f.disk, "/"), ", "))
		} else {
			fmt.Fprintf(p.Stderr, "mount of %s failed - skipping\n", byUUID+uuid)
		}
	}
	return 0
}

func (l *Loader) kernelCommand(p *machine.Proc, args []string) int {
	switch {
	case len(args) == 1 && args[0] == "list":
		return l.list(p)
	case len(args) == 2 && args[0] == "add" && l.exists("/boot/vmlinuz-"+args[1]):
		return exit(p, writeList(p, manualFile, append(strings.Fields(l.text(manualFile)), args[1])))
	case len(args) == 2 && args[0] == "remove":
		others := slices.DeleteFunc(strings.Fields(l.text(manualFile)), func(kernel string) bool { return kernel == args[1] })
		return exit(p, writeList(p, manualFile, others))
	case len(args) >= 1 && args[0] == "pin" && (len(args) == 2 || len(args) == 3 && args[2] == "--next-boot"):
		return l.pin(p, args[1], len(args) == 3)
	case len(args) >= 1 && args[0] == "unpin" && (len(args) == 1 || len(args) == 2 && args[1] == "--next-boot"):
		return l.unpin(p, len(args) == 2)
	}
	return pvetool.Die(p, 1, "  /usr/sbin/proxmox-boot-tool kernel pin <kernel-version> [--next-boot]\n"+
		"  /usr/sbin/proxmox-boot-tool kernel unpin [--next-boot]\n  /usr/sbin/proxmox-boot-tool kernel list")
}

func (l *Loader) list(p *machine.Proc) int {
	manual := cmp.Or(strings.TrimSpace(l.text(manualFile)), "None.")
	fmt.Fprintf(p.Stdout, "Manually selected kernels:\n%s\n\nAutomatically selected kernels:\n%s\n", manual, strings.Join(l.selected(), "\n"))
	if pin := l.first(pinFile); pin != "" {
		fmt.Fprintf(p.Stdout, "\nPinned kernel:\n%s\n", pin)
	}
	if once := l.first(onceFile); once != "" {
		fmt.Fprintf(p.Stdout, "\nKernel pinned on next-boot:\n%s\n", once)
	}
	return 0
}

func (l *Loader) pin(p *machine.Proc, version string, once bool) int {
	if !l.exists("/boot/vmlinuz-" + version) {
		return pvetool.Die(p, 1, "E: no kernel image found in /boot for '%s', not setting default.\n\n"+
			"Possible Proxmox kernel versions are:\n%s", version, strings.Join(l.kernels(), "\n"))
	}
	file := pinFile
	if once {
		file = onceFile
	}
	if old := l.first(file); old != "" && old != version {
		fmt.Fprintf(p.Stdout, "Overriding previously pinned version '%s' with '%s'\n", old, version)
	}
	if err := p.View().WriteFile(file, []byte(version+"\n"), 0o644); err != nil {
		return pvetool.Die(p, 2, "/usr/sbin/proxmox-boot-tool: cannot create %s: %v", file, reason(err))
	}
	if l.hasList() {
		fmt.Fprintf(p.Stdout, "Set kernel '%s' in %s. Use the 'refresh' command to update the ESPs.\n", version, file)
	} else {
		fmt.Fprintf(p.Stdout, "Setting '%s' as grub default entry and running update-grub.\n", l.wanted())
		l.refresh()
		l.updateGrub(p)
	}
	if once {
		fmt.Fprintln(p.Stdout, "Pinned for next boot only.")
	}
	return 0
}

func (l *Loader) unpin(p *machine.Proc, once bool) int {
	last := l.first(onceFile)
	_ = p.View().Remove(onceFile)
	fmt.Fprintf(p.Stdout, "Removed %s.\n", onceFile)
	if !once {
		if old := l.first(pinFile); old != "" {
			last = old
		}
		_ = p.View().Remove(pinFile)
		fmt.Fprintf(p.Stdout, "Removed %s.\n", pinFile)
	}
	switch {
	case !l.hasList():
		fmt.Fprintln(p.Stdout, "Reset default grub entry and running update-grub.")
		l.refresh()
		l.updateGrub(p)
	case last != "":
		fmt.Fprintf(p.Stdout, "Unpinned kernel '%s'. Use the 'refresh' command to update the ESPs.\n", last)
	}
	return 0
}

func (l *Loader) updateGrub(p *machine.Proc) int {
	fmt.Fprintln(p.Stderr, "Generating grub configuration file ...")
	for _, k := range slices.Backward(l.kernels()) {
		fmt.Fprintf(p.Stderr, "Found linux image: /boot/vmlinuz-%s\n", k)
	}
	fmt.Fprintln(p.Stderr, "done")
	return exit(p, l.writeMenu())
}

func reason(err error) string {
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		return cause.Err.Error()
	}
	if errors.Is(err, os.ErrPermission) {
		return "Permission denied"
	}
	return err.Error()
}
