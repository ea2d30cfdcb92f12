//go:build e2e

package vm

import (
	"context"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/gofrs/flock"
	"github.com/pxrun/pxrun/test/internal/debian"
)

//go:embed image/*.sh
var recipes embed.FS

var packages = []string{
	"debian-archive-keyring", "e2fsprogs", "fdisk", "iproute2", "mmdebstrap", "mtools", "openssh-client", "ovmf",
	"qemu-system-x86", "qemu-utils", "util-linux",
}

// Image is the folder with the disks and the memory of a machine that has booted.
type Image string

// Build returns the image from the user's cache folder, after building the stages that are not there.
func Build(ctx context.Context, log func(string, ...any)) (Image, error) {
	booted, err := fromRoot(ctx, log, func(c *cache, root string) string {
		return c.booted(ctx, c.script(ctx, "disk", root))
	})
	return Image(booted), err
}

// SecondKernel returns a folder for Machine.Copy, which image/second.sh describes.
func SecondKernel(ctx context.Context, log func(string, ...any)) (string, error) {
	dir, err := fromRoot(ctx, log, func(c *cache, root string) string { return c.script(ctx, "second", root) })
	return filepath.Join(dir, "files"), err
}

func fromRoot(ctx context.Context, log func(string, ...any), build func(*cache, string) string) (string, error) {
	if err := missing(ctx); err != nil {
		return "", err
	}
	home, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	c := cache{dir: filepath.Join(home, "pxrun", "e2e-vm"), log: log}
	kernel := c.script(ctx, "kernel")
	root := c.script(ctx, "root", kernel, c.script(ctx, "packages"))
	dir := build(&c, root)
	return dir, c.err
}

// missing names all that this computer lacks.
func missing(ctx context.Context) error {
	var problems []error
	if os.Geteuid() != 0 {
		problems = append(problems, errors.New("these tests make namespaces and mounts: run them as root"))
	}
	if runtime.GOARCH != "amd64" {
		problems = append(problems, errors.New("the image can be built only on amd64"))
	}
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		problems = append(problems, fmt.Errorf("the machine's network needs the kernel module tun: %w", err))
	}
	return errors.Join(append(problems, debian.Require(ctx, packages))...)
}

// cache has a folder for each stage of the image. After an error it builds nothing more.
type cache struct {
	dir string
	log func(string, ...any)
	err error
}

// stage returns the folder that build has filled for a recipe.
func (c *cache) stage(ctx context.Context, name, recipe string, build func(dir string) error) string {
	dir := filepath.Join(c.dir, fmt.Sprintf("%s-%.6x", name, sha256.Sum256([]byte(recipe))))
	if c.err != nil || exists(dir) {
		return dir
	}
	c.log("building %s", dir)
	if err := c.fill(ctx, dir, build); err != nil {
		c.err = fmt.Errorf("build the stage %s of the image: %w", name, err)
	}
	return dir
}

// fill gives a folder its name only when all of it is on the disk.
func (c *cache) fill(ctx context.Context, dir string, build func(dir string) error) error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	lock := flock.New(filepath.Join(c.dir, "lock"))
	if _, err := lock.TryLockContext(ctx, time.Second); err != nil {
		return fmt.Errorf("wait for another build: %w", err)
	}
	defer func() { _ = lock.Unlock() }()
	if exists(dir) {
		return nil
	}
	partial := filepath.Join(c.dir, "partial")
	if err := errors.Join(os.RemoveAll(partial), os.Mkdir(partial, 0o700)); err != nil {
		return err
	}
	if err := build(partial); err != nil {
		return err
	}
	if _, err := output(exec.CommandContext(ctx, "sync", "-f", partial)); err != nil {
		return err
	}
	return os.Rename(partial, dir)
}

// script is a stage that a script builds from earlier ones. Its mounts and processes end with it.
func (c *cache) script(ctx context.Context, name string, inputs ...string) string {
	text, err := recipes.ReadFile("image/" + name + ".sh")
	c.err = errors.Join(c.err, err)
	return c.stage(ctx, name, string(text)+strings.Join(inputs, " "), func(dir string) error {
		mirror, err := debian.Mirror(ctx)
		if err != nil {
			return err
		}
		args := []string{"--pid", "--kill-child", "--mount-proc", "sh", "-c", string(text), name, mirror}
		cmd := child(ctx, dir, "unshare", append(args, inputs...)...)
		cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "TMPDIR=/tmp")
		_, err = output(cmd)
		return err
	})
}

// booted is the stage that saves each test a boot. Only the same emulator and firmware can resume it.
func (c *cache) booted(ctx context.Context, disk string) string {
	const finish = "update-grub; sync"
	versions, err := output(exec.CommandContext(ctx, "dpkg-query", "-W", "qemu-system-x86", "ovmf"))
	c.err = errors.Join(c.err, err)
	return c.stage(ctx, "booted", fmt.Sprintln(disk, versions, hardware(), finish), func(dir string) error {
		const prepare = `cp "$0/key" "$0/known_hosts" .
			qemu-img create -q -f qcow2 -F raw -b "$0/system.raw" system.qcow2
			qemu-img convert -O qcow2 /usr/share/OVMF/OVMF_VARS_4M.fd firmware.qcow2
			for disk; do qemu-img create -q -f qcow2 "$disk.qcow2" 4G; done`
		if _, err := output(child(ctx, dir, "sh", append([]string{"-ec", prepare, disk}, spareDisks...)...)); err != nil {
			return err
		}
		m, err := launch(ctx, dir)
		if err != nil {
			return err
		}
		defer m.Stop()
		if err := m.AwaitBoot(ctx, ""); err != nil {
			return err
		}
		if _, err := m.Run(ctx, finish); err != nil {
			return err
		}
		return m.save(ctx)
	})
}

// child is a command that the kernel kills when this process ends, however that happens.
func child(ctx context.Context, dir, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = time.Second
	return cmd
}

// output runs a command. Its error has the end of what the command printed.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", cmd.Args[0], err, tail(out))
	}
	return string(out), err
}

func tail(text []byte) []byte { return text[max(0, len(text)-6000):] }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
