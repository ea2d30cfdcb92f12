package pkgarchive

import (
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/require"
)

const (
	oldKernel, newKernel = "6.17.2-1-pve", "6.17.4-1-pve"
	meta, image          = "proxmox-kernel-6.17", "proxmox-kernel-" + newKernel + "-signed"
)

// scene is a node after the upgrade of run A.
type scene struct {
	Host
	Request
	state packages.State
}

func newScene() *scene {
	s := &scene{}
	s.installed = map[string]Package{}
	s.Records = []Record{{Number: 1, Starts: []Start{{1, oldKernel, "A"}}, Note: Note{Newest: oldKernel}}}
	s.state.Installed = map[string]string{"pve-manager": "9.2.2"}
	s.state.Boot = packages.Boot{Running: oldKernel, Kernels: []string{oldKernel}, Initramfs: []string{oldKernel}}
	s.upgraded("tool", Package{Version: "9"}, Package{Version: "1:2"})
	return s
}

func (s *scene) upgraded(name string, from, to Package) {
	r, e := &s.Records[len(s.Records)-1], Entry{Name: name, Old: from, To: to.Version}
	r.Entries = append(r.Entries, e)
	if from.Version != "" {
		r.Archives = append(r.Archives, e.File())
	}
	if to.Version != "" {
		s.installed[name] = to
	}
}

func (s *scene) newKernel() {
	s.upgraded(meta, Package{Version: "1"}, Package{Version: "2", Depends: image})
	s.upgraded(image, Package{}, Package{Version: "2"})
	s.state.Boot.Running, s.state.Boot.Kernels = newKernel, []string{oldKernel, newKernel}
}

// fullESP is newKernel on a node that has a third kernel, and a full EFI system partition with some of them.
func (s *scene) fullESP(held ...string) {
	s.newKernel()
	s.state.Boot.Kernels = []string{oldKernel, "6.17.3-1-pve", newKernel}
	s.state.Boot.Choices = []kernel.Choice{{Where: "the EFI system partition A", Kernel: newKernel, Menu: held}}
	s.state.ESPs, s.state.KernelSize = []packages.ESP{{UUID: "A"}}, 100
}

func (s *scene) newCeph() {
	s.upgraded("ceph-osd", Package{Version: "1", Source: "ceph"}, Package{Version: "2", Depends: "lib (>= 2)"})
	s.upgraded("lib", Package{Version: "1"}, Package{Version: "2"})
}

func (s *scene) newLoaders() {
	one, two := Package{Version: "1"}, Package{Version: "2"}
	s.upgraded("shim-signed", one, Package{Version: "2", Depends: "mok (= 2), tool"})
	s.upgraded("mok", one, two)
	s.upgraded("grub-efi-amd64-signed", one, two)
	s.upgraded("grub2-common", one, two)
}

func TestPlan(t *testing.T) {
	one, two := Package{Version: "1"}, Package{Version: "2"}
	for name, c := range map[string]struct {
		given                func(*scene)
		does, stays, refuses string
	}{
		"added and removed": {does: "gone=1 tool=9 new=", given: func(s *scene) {
			s.upgraded("gone", one, Package{})
			s.upgraded("new", Package{}, Package{Version: "1", Breaks: "gone"})
		}},
		"named, with what must go": {does: "api=1 lib=1 lib:i386=1 qemu=1 server=1", given: func(s *scene) {
			s.Packages = []string{"qemu"}
			s.upgraded("qemu", Package{Version: "1", Depends: "none | abi (= 1), tool:any"}, two)
			s.upgraded("api", Package{Version: "1", Provides: "abi (= 1)"}, Package{Version: "2", Provides: "abi (= 2)"})
			s.upgraded("server", one, Package{Version: "2", Depends: "qemu (>> 1)"})
			s.upgraded("lib", one, Package{Version: "2", Breaks: "qemu (<< 2)"})
			s.upgraded("lib:i386", one, two)
		}},
		"two upgrades": {does: "tool=9", given: func(s *scene) {
			s.Records = append(s.Records, Record{Number: 2, Starts: []Start{{2, oldKernel, "B"}}})
			s.upgraded("tool", Package{Version: "1:2"}, Package{Version: "1:3"})
		}},
		"the running kernel": {does: meta + "=1 " + oldKernel, given: func(s *scene) {
			s.newKernel()
			s.KernelOnly = true
		}},
		"after the reboot": {does: meta + "=1 tool=9 " + image + "=", given: func(s *scene) {
			s.newKernel()
			s.state.Boot.Running, s.state.Boot.Pin = oldKernel, oldKernel
		}},
		"named, without the kernel": {does: "tool=9", given: func(s *scene) {
			s.newKernel()
			s.Packages = []string{"tool"}
		}},
		"the old kernel is gone": {refuses: "no longer in /boot", given: func(s *scene) {
			s.newKernel()
			s.state.Boot.Initramfs = nil
		}},
		"the old kernel does not fit": {refuses: "does not fit", given: func(s *scene) { s.fullESP("6.17.3-1-pve", newKernel) }},
		"the old kernel is still on the full ESP": {does: meta + "=1 tool=9 " + oldKernel, given: func(s *scene) {
			s.fullESP(oldKernel, "6.17.3-1-pve", newKernel)
		}},
		"a dead disk lacks the old kernel": {does: meta + "=1 tool=9 " + oldKernel, given: func(s *scene) {
			s.fullESP("6.17.3-1-pve", newKernel)
			s.state.ESPs[0].Free = -1
		}},
		"the removal would overfill the ESP": {does: meta + "=1 tool=9", stays: "too full", given: func(s *scene) {
			s.fullESP(oldKernel, newKernel)
			s.state.Boot.Kernels = []string{"6.17.1-1-pve", oldKernel, newKernel}
			s.state.Boot.Running, s.state.Boot.Pin, s.state.Boot.Choices[0].Kernel = oldKernel, oldKernel, oldKernel
		}},
		"a kernel by hand": {does: "tool=9", stays: "was installed since", given: func(s *scene) {
			s.state.Boot.Kernels = []string{oldKernel, "7.0.2-1-pve"}
		}},
		"Ceph":    {does: "tool=9", stays: "lib (ceph-osd 2 needs lib (>= 2))", given: (*scene).newCeph},
		"loaders": {does: "grub-efi-amd64-signed=1 grub2-common=1 mok=1 shim-signed=1 tool=9", given: (*scene).newLoaders},
		"loaders under Secure Boot": {does: "tool=9", stays: "shim-signed (Secure Boot", given: func(s *scene) {
			s.newLoaders()
			s.secureBoot = true
		}},
		"shim's dependency by name": {refuses: "Secure Boot", given: func(s *scene) {
			s.newLoaders()
			s.secureBoot, s.Packages = true, []string{"mok"}
		}},
		"the boot loader has lost the pin": {does: meta + "=1 tool=9 " + oldKernel, given: func(s *scene) {
			s.newKernel()
			s.state.Boot.Pin, s.state.Boot.Choices = oldKernel, []kernel.Choice{{Kernel: oldKernel}, {Kernel: newKernel}}
		}},
		"the firmware overrides pins": {refuses: "the firmware selects", given: func(s *scene) {
			s.newKernel()
			s.state.Boot.Choices = []kernel.Choice{{Kernel: newKernel, Override: "the firmware", Fix: "bootctl"}}
		}},
		"Ceph by name": {refuses: "Ceph's daemons", given: func(s *scene) {
			s.newCeph()
			s.Packages = []string{"ceph-osd", "tool"}
		}},
		"only Ceph is left": {stays: "Ceph's daemons", given: func(s *scene) {
			s.newCeph()
			s.installed["tool"], s.Records[0].RollbackBegun = Package{Version: "9"}, true
		}},
		"a client of Ceph": {does: "librbd1=1 tool=9", given: func(s *scene) {
			s.upgraded("librbd1", Package{Version: "1", Source: "ceph"}, two)
		}},
		"ZFS's programs": {refuses: "pool tank has the feature longname", given: func(s *scene) {
			s.upgraded("zfsutils-linux", Package{Version: "1", Source: "zfs-linux"}, two)
			s.zfs.used = map[string]string{"longname": "tank"}
		}},
		"ZFS's module": {refuses: "kernel " + oldKernel + " does not support", given: func(s *scene) {
			s.newKernel()
			s.zfs.used, s.Records[0].ToolFeatures = map[string]string{"longname": "tank"}, []string{"longname"}
		}},
		"unread pools": {refuses: "cannot be read", given: func(s *scene) {
			s.newKernel()
			s.zfs.unread = "no answer"
		}},
		"cut before the marks": {does: "tool=9", given: func(s *scene) {
			s.installed["tool"], s.Records[0].unfinished = Package{Version: "9"}, []string{"tool"}
		}},
		"changed by hand": {refuses: "changed since", given: func(s *scene) { s.installed["tool"] = two }},
		"changed by hand, and named": {does: "tool=9", given: func(s *scene) {
			s.installed["tool"], s.Packages = two, []string{"tool"}
		}},
		"held":            {refuses: "on hold", given: func(s *scene) { s.upgraded("x", one, Package{Version: "2", held: true}) }},
		"damaged":         {refuses: "damaged", given: func(s *scene) { s.Damaged = []string{Dir + "/1/tool_9.deb"} }},
		"not kept":        {refuses: notKept, given: func(s *scene) { s.Records[0].Archives = nil }},
		"another release": {refuses: "another release", given: func(s *scene) { s.state.OS.Codename = "forky" }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene()
			c.given(s)
			p := s.Plan(s.state, s.Records, s.Request)
			if c.refuses != "" {
				require.NotEmpty(t, p.Objections)
				require.Contains(t, p.Objections[0].Saw, c.refuses)
				return
			}
			require.Empty(t, p.Objections)
			changes := slices.Concat(p.Packages.Installs, p.Packages.Removes)
			does := lists.Map(changes, func(c packages.Change) string { return c.Name + "=" + c.To })
			require.Equal(t, c.does, strings.TrimSpace(strings.Join(does, " ")+" "+p.Kernel))
			require.Equal(t, c.stays == "", len(p.Stay) == 0, p.Stay)
			require.Contains(t, strings.Join(p.Stay.Texts(), "\n"), c.stays)
		})
	}
}

func TestAFailedUpgradeIsRejectedAsAWhole(t *testing.T) {
	s := newScene()
	s.upgraded("lib", Package{Version: "1"}, Package{Version: "2"})
	s.installed["lib"] = Package{Version: "1"}
	require.Equal(t, []packages.Change{{Name: "tool", From: "1:2", To: "9"}, {Name: "lib", From: "2", To: "1"}},
		s.Plan(s.state, s.Records, s.Request).Rejected())
}
