package guest

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/machine"
)

// SetSystemd sets the version of systemd inside a container. 0 is a container without systemd.
func (w *World) SetSystemd(id, version int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.systemd[id] = version
}

func (w *World) systemdOf(id int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.systemd[id]
}

// NeedsCgroupV1 reports whether a container's systemd is too old for Proxmox VE 9.
func (w *World) NeedsCgroupV1(id int) bool {
	version := w.systemdOf(id)
	return version > 0 && version < 232
}

// lxcInfo prints the process of a running container. In the lab one process is both its monitor and its init.
func (h *Host) lxcInfo(_ context.Context, p *machine.Proc) int {
	f := pflag.NewFlagSet("lxc-info", pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	id, pid, bare := f.IntP("name", "n", 0, ""), f.BoolP("pid", "p", false, ""), f.BoolP("no-humanize", "H", false, "")
	if f.Parse(p.Args()) != nil || !*pid || !*bare {
		return p.Fail(1, "anything but -n ID -p -H is not simulated")
	}
	if i := h.instanceOf(*id); i != nil && i.k == ct {
		p.Printf("%d\n", i.daemon.PID())
	}
	return 0
}

// initImage is the program that a container's process runs, and its libraries.
func (h *Host) initImage(p machine.Process) []string {
	id, err := strconv.Atoi(p.Argv[len(p.Argv)-1])
	if err != nil || p.Argv[0] != "/usr/bin/lxc-start" {
		return nil
	}
	switch version := h.w.systemdOf(id); {
	case version == 0:
		return []string{"/bin/busybox"}
	case version < 231:
		return []string{"/usr/lib/systemd/systemd"}
	default:
		return []string{"/usr/lib/systemd/systemd", fmt.Sprintf("/usr/lib/systemd/libsystemd-shared-%d.so", version)}
	}
}

// VGPUService provides the mediated devices of NVIDIA cards.
const VGPUService = "nvidia-vgpu-mgr.service"

// unsupported says what keeps a guest that ran on Proxmox VE 8 from starting on this node, or "".
func (h *Host) unsupported(i *instance) string {
	if i.k == ct && h.node.Release().Major() >= 9 && h.w.NeedsCgroupV1(i.id) {
		return "WARN: old systemd (< v232) detected"
	}
	for key, value := range i.conf.Values {
		if !strings.HasPrefix(key, "hostpci") || !strings.Contains(value, "mdev=nvidia") {
			continue
		}
		if u, ok := h.m.Unit(VGPUService); ok && u.Active != "active" {
			return "could not create mediated device for " + key
		}
	}
	return ""
}

// losesMTU reports whether the target builds a virtio card differently, so that it cannot load the machine's state. On 9 a card inherits
// its bridge's MTU, unless both sides are new enough to pass on the one that it has.
func (m *migration) losesMTU() bool {
	target := m.w.Host(m.target)
	if target == nil || m.hasQemuServer("9") || !target.hasQemuServer("9") || m.hasQemuServer("8.4.3") && target.hasQemuServer("9.0.21") {
		return false
	}
	for key, value := range m.conf.Values {
		card := pvecfg.Properties(value)
		inherited := func(i machine.Interface) bool { return i.Name == card["bridge"] && i.MTU != 1500 }
		if strings.HasPrefix(key, "net") && strings.HasPrefix(value, "virtio") && card["mtu"] == "" && slices.ContainsFunc(target.m.Interfaces(), inherited) {
			return true
		}
	}
	return false
}

func (h *Host) hasQemuServer(least string) bool {
	p, ok := h.m.Installed("qemu-server")
	return ok && machine.CompareVersions(p.Version, least) >= 0
}
