package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/storage"
)

// legacyFaults work on Proxmox VE 8 and do their harm on 9.
func legacyFaults(add addKind) {
	onNode := func(name, summary, value string, strike strike) {
		add(name, summary, value, true, func(ctx context.Context, l *Lab, h *host, f Fault) (func() error, error) {
			if _, err := guestsOf(l, h); err != nil {
				return nil, err
			}
			return strike(ctx, l, h, f)
		})
	}
	onNode("storage-plugin", "a storage needs a third-party plugin that does not load on Proxmox VE 9", "storage (default: all but local)", storagePlugin)
	onNode("storage-patched", "a storage needs a patch to Proxmox's files, which the upgrade to Proxmox VE 9 replaces", "storage (default: all but local)", storagePatch)
	onNode("passthrough-driver", "a VM uses a vGPU whose driver does not work with the kernels of Proxmox VE 9", "VM on the node", passthroughDriver)
	onNode("migration-mtu", "qemu-server is old and a VM is on a jumbo bridge: its live migration to Proxmox VE 9 fails", "VM on the node", migrationMTU)
	onNode("sysctl-conf", "/etc/sysctl.conf has a setting, which Proxmox VE 9 does not read", "", sysctlConf)
	onNode("maxfiles", "a storage limits its backups with maxfiles, which Proxmox VE 9 ignores", "storage (default: local)", maxfiles)
	onNode("thin-check", "lvm.conf overrides thin_check_options: thin pools stay inactive after booting Proxmox VE 9", "", thinCheck)
	add("container-systemd",
		"a container runs systemd; versions below 232 do not start on Proxmox VE 9", "container and version: 200:252 (default version: 219)", false, containerSystemd)
	add("cpg-hang", "/etc/pve hangs on every node until its corosync restarts; nodes with HA services reset themselves", "", false, hangProcessGroups)
}

// editText changes or creates a file, and returns how to restore it.
func (h *host) editText(name string, edit func(string) string) (undo func() error, err error) {
	fs := h.machine.FS
	before, missing := fs.ReadFile(name)
	return func() error {
		if missing != nil {
			return fs.RemoveAll(name)
		}
		return fs.WriteFile(name, before, 0o644)
	}, errors.Join(fs.MkdirAll(path.Dir(name), 0o755), fs.WriteFile(name, []byte(edit(string(before))), 0o644))
}

func (h *host) fileContains(name, text string) bool {
	content, err := h.machine.FS.ReadFile(name)
	return err == nil && strings.Contains(string(content), text)
}

// obstruct appends text to a file, and adds the obstacle that it means to storages.
func (h *host) obstruct(file, text string, o storage.Obstacle) (func() error, error) {
	restore, err := h.editText(file, func(before string) string { return before + text })
	if err != nil {
		return nil, err
	}
	remove := h.lab.storage.Obstruct(h.spec.Name, o)
	return func() error { remove(); return restore() }, nil
}

const storageLibrary = "libpve-storage-perl"

// breaksOn9 reports whether a fault means a storage, and the node has the storage library of 9.
func (h *host) breaksOn9(f Fault, s pvetool.Section) bool {
	p, _ := h.machine.Installed(storageLibrary)
	return (s.ID == f.Value || f.Value == "" && s.ID != "local") && machine.CompareVersions(p.Version, "9") >= 0
}

func (h *host) runsKernelOf9() bool { return machine.CompareVersions(h.machine.Kernel(), "6.14") >= 0 }

func storagePlugin(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	const (
		file = "/usr/share/perl5/PVE/Storage/Custom/ExamplePlugin.pm"
		text = "package PVE::Storage::Custom::ExamplePlugin;\nsub type { return 'example'; }\nsub api { return 9; }\n1;\n"
	)
	return h.obstruct(file, text, func(s pvetool.Section) error {
		if h.breaksOn9(f, s) && h.fileContains(file, text) {
			return errors.New(`error loading storage plugin "PVE::Storage::Custom::ExamplePlugin"`)
		}
		return nil
	})
}

func storagePatch(ctx context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	const file = "/usr/share/perl5/PVE/Storage/ZFSPlugin.pm"
	p, _ := h.machine.Installed(storageLibrary)
	files := map[string]string{file: "package PVE::Storage::ZFSPlugin;\n"}
	maps.Copy(files, p.Files)
	p.Files = files
	if err := h.machine.Install(ctx, p); err != nil {
		return nil, err
	}
	return h.obstruct(file, "use PVE::Storage::LunCmd::Example;\n", func(s pvetool.Section) error {
		if h.breaksOn9(f, s) {
			return errors.New("example: unknown iscsi provider")
		}
		return nil
	})
}

func thinCheck(_ context.Context, _ *Lab, h *host, _ Fault) (func() error, error) {
	const file, option = "/etc/lvm/lvm.conf", `thin_check_options = [ "-q", "--skip-mappings" ]`
	return h.obstruct(file, "global {\n\t"+option+"\n}\n", func(s pvetool.Section) error {
		if s.Type == "lvmthin" && h.runsKernelOf9() && h.fileContains(file, option) {
			return fmt.Errorf("check of pool %s/%s failed: manual repair required", s.Values["vgname"], s.Values["thinpool"])
		}
		return nil
	})
}

func sysctlConf(_ context.Context, _ *Lab, h *host, _ Fault) (func() error, error) {
	const file, dir, setting = "/etc/sysctl.conf", "/etc/sysctl.d/", "net.ipv4.ip_forward = 1\n"
	h.machine.ProcFile("/sys/net/ipv4/ip_forward", func() []byte {
		on := !h.runsKernelOf9() && h.fileContains(file, setting)
		entries, _ := h.machine.FS.ReadDir(dir) // a missing folder has no settings
		for _, e := range entries {
			on = on || e.Mode.IsRegular() && strings.HasSuffix(e.Name, ".conf") && h.fileContains(dir+e.Name, setting)
		}
		return fmt.Appendln(nil, perl.Bool(on))
	})
	return h.editText(file, func(text string) string { return text + setting })
}

func maxfiles(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	const file = "/etc/pve/storage.cfg"
	id := cmp.Or(f.Value, "local")
	header := ": " + id + "\n"
	if !h.fileContains(file, header) {
		return nil, fmt.Errorf("%s has no storage %q", file, id)
	}
	return h.editText(file, func(text string) string { return strings.Replace(text, header, header+"\tmaxfiles 2\n", 1) })
}

func containerSystemd(_ context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	first, second, _ := strings.Cut(f.Value, ":")
	id, _ := strconv.Atoi(first) // 0 is no container
	version, err := strconv.Atoi(cmp.Or(second, "219"))
	if err != nil || !slices.ContainsFunc(l.guests.List(), func(g guest.State) bool { return g.ID == id && g.Type == "lxc" }) {
		return nil, fmt.Errorf("invalid value %q: use the ID of a container and optionally a version, such as 200:219", f.Value)
	}
	l.guests.SetSystemd(id, version)
	return func() error { l.guests.SetSystemd(id, 0); return nil }, nil
}

// addDevice gives the VM that a fault names a device. The VM keeps it when the fault is cleared.
func (h *host) addDevice(ctx context.Context, f Fault, key, value string) error {
	id, err := guestID(f.Value)
	if err != nil {
		return err
	}
	return h.lab.guests.Host(h.spec.Name).Edit(ctx, id, func(values map[string]string) { values[key] = value })
}

func passthroughDriver(ctx context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	if err := h.addDevice(ctx, f, "hostpci0", "0000:01:00.0,mdev=nvidia-63"); err != nil {
		return nil, err
	}
	h.machine.AddUnit(machine.Unit{Name: guest.VGPUService, Description: "vGPU manager", Enabled: true, OnStart: func(context.Context) error {
		if h.runsKernelOf9() {
			return errors.New("module nvidia not found for " + h.machine.Kernel())
		}
		return nil
	}})
	_ = h.machine.StartUnit(ctx, guest.VGPUService) // on 9 its failure is the fault
	return func() error { h.machine.RemoveUnit(guest.VGPUService); return nil }, nil
}

func migrationMTU(ctx context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	const bridge, name = "vmbr90", "qemu-server"
	if err := h.addDevice(ctx, f, "net9", "virtio=BC:24:11:90:00:09,bridge="+bridge); err != nil {
		return nil, err
	}
	for _, other := range l.all() {
		list := other.machine.Interfaces()
		if other.spec.PVE != "" && !slices.ContainsFunc(list, func(i machine.Interface) bool { return i.Name == bridge }) {
			other.machine.SetInterfaces(append(list, machine.Interface{Name: bridge, MTU: 9000}))
		}
	}
	before, _ := h.machine.Installed(name)
	return func() error { return h.updates.Set(l.ctx, name, before.Version) }, h.updates.Set(ctx, name, "8.4.1")
}
