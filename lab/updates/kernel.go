package updates

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/vfs"
)

// The room that a kernel's files take, in bytes: those in the lab are small.
const (
	imageSize     = 15 << 20
	initramfsSize = 72 << 20
)

// partition is a /boot of its own, whose room is counted as if the files in it had their real sizes.
type partition struct {
	*vfs.Mem
	size     int64
	reserved atomic.Int64
}

// MountInfo says what it is in lists of mounts.
func (p *partition) MountInfo() (source, kind, options string) {
	return "/dev/sda2", "ext4", "rw,relatime"
}

// Usage is the room that is taken, and that there is.
func (p *partition) Usage() (used, limit int64) {
	list, _ := p.ReadDir("/") // its root is always there
	used = p.reserved.Load()
	for _, entry := range list {
		size, _ := p.Size(entry.Name)
		used += size
	}
	return used, p.size
}

// Size is what a kernel's file takes on a real node.
func (p *partition) Size(name string) (int64, bool) {
	switch name = strings.TrimPrefix(name, "/"); {
	case strings.HasPrefix(name, "initrd.img-"):
		return initramfsSize, true
	case strings.HasPrefix(name, "vmlinuz-"):
		return imageSize, true
	}
	return 0, false
}

// FillBoot gives the host a /boot of its own with so many bytes free, and returns how to make room in it again. The partition
// stays.
func (n *Node) FillBoot(free int64) (undo func() error, err error) {
	if n.boot == nil {
		p := &partition{Mem: vfs.NewMem(n.Machine.Now), size: 512 << 20}
		if err := n.copyBoot(p, ""); err != nil {
			return nil, err
		}
		if err := n.Machine.FS.Mount("/boot", p); err != nil {
			return nil, err
		}
		n.boot = p
	}
	used, size := n.boot.Usage()
	n.boot.reserved.Add(max(size-used-free, 0))
	return func() error { n.boot.reserved.Store(0); return nil }, nil
}

// copyBoot copies a folder below /boot to the new partition.
func (n *Node) copyBoot(p *partition, dir string) error {
	if n.Machine.FS.Mounted("/boot"+dir) != nil {
		return nil
	}
	list, err := n.Machine.FS.ReadDir("/boot" + dir)
	for _, entry := range list {
		name := dir + "/" + entry.Name
		if entry.Mode.IsDir() {
			err = errors.Join(err, p.Mkdir(name, 0o755), n.copyBoot(p, name))
			continue
		}
		content, failed := n.Machine.FS.ReadFile("/boot" + name)
		err = errors.Join(err, failed, p.Seed(name, entry.Mode, content))
	}
	return err
}

// addKernel is the script of a kernel's package: the image, then the initramfs, then the boot loader.
func (n *Node) addKernel(ctx context.Context, kernel string) error {
	m, out := n.Machine, machine.ScriptOutput(ctx)
	full := func() bool {
		if n.boot == nil {
			return false
		}
		used, size := n.boot.Usage()
		return size-used < initramfsSize
	}
	say := func(format string, args ...any) { fmt.Fprintf(out, format+"\n", args...) }
	image, initramfs := "/boot/vmlinuz-"+kernel, "/boot/initrd.img-"+kernel
	if err := m.FS.WriteFile(image, []byte("kernel\n"), 0o644); err != nil {
		say("dpkg: error: %s: %s", image, machine.Reason(err))
		return machine.ErrScript
	}
	say("Examining /etc/kernel/postinst.d.\nrun-parts: executing /etc/kernel/postinst.d/initramfs-tools %s %s", kernel, image)
	say("update-initramfs: Generating %s", initramfs)
	if err := m.Sleep(ctx, 6*time.Second); err != nil {
		return err
	}
	if err := m.FS.WriteFile(initramfs, []byte("initramfs\n"), 0o644); err != nil || full() {
		_ = m.FS.Remove(initramfs) // as mkinitramfs does
		say("zstd: error 70 : Write error : cannot write block : No space left on device \nE: mkinitramfs failure zstd -q -9 -T0 70\nupdate-initramfs: failed for %s with 1.\nrun-parts: /etc/kernel/postinst.d/initramfs-tools exited with return code 1\nFailed to process /etc/kernel/postinst.d at /var/lib/dpkg/info/proxmox-kernel-%s-signed.postinst line 20.", initramfs, kernel)
		return machine.ErrScript
	}
	say("run-parts: executing /etc/kernel/postinst.d/zz-proxmox-boot %s %s", kernel, image)
	if m.Exec(ctx, machine.Proc{Argv: []string{"/usr/sbin/proxmox-boot-tool", "refresh"}, Dir: "/", Stderr: out}) != 0 {
		return machine.ErrScript
	}
	say("run-parts: executing /etc/kernel/postinst.d/zz-update-grub %s %s", kernel, image)
	if m.Exec(ctx, machine.Proc{Argv: []string{"/usr/sbin/update-grub"}, Dir: "/", Stdout: out, Stderr: out}) != 0 {
		return machine.ErrScript
	}
	return nil
}

// removeKernel takes the files away, and runs the hooks of the boot loader.
func (n *Node) removeKernel(ctx context.Context, kernel string) error {
	m, out := n.Machine, machine.ScriptOutput(ctx)
	if err := errors.Join(m.FS.RemoveAll("/boot/vmlinuz-"+kernel), m.FS.RemoveAll("/boot/initrd.img-"+kernel)); err != nil {
		return err
	}
	for _, hook := range [][]string{{"/usr/sbin/proxmox-boot-tool", "refresh"}, {"/usr/sbin/update-grub"}} {
		if m.Exec(ctx, machine.Proc{Argv: hook, Dir: "/", Stdout: out, Stderr: out}) != 0 {
			return machine.ErrScript
		}
	}
	return nil
}
