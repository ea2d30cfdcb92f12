package machine

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/internal/mountns"
	"github.com/pxrun/pxrun/lab/vfs"
)

// scratchFS is what mount mounts: an empty file system in memory.
type scratchFS struct {
	*vfs.Mem
	source, kind, options string
}

// MountInfo describes it for /proc/mounts.
func (f *scratchFS) MountInfo() (source, kind, options string) { return f.source, f.kind, f.options }

// Mount is mount(8). It lists mounts, or mounts a tmpfs or an empty share with -t.
func Mount(_ context.Context, p *Proc) int {
	if len(p.Args()) == 0 {
		for line := range strings.Lines(string(p.Machine.mountTable())) {
			f := strings.Fields(line)
			p.Printf("%s on %s type %s (%s)\n", f[0], f[1], f[2], f[3])
		}
		return 0
	}
	opts, rest, ok := p.getopt("t:o:", "types=t", "options=o")
	standsIn := p.Machine.expected.Load() != nil && opts.last("t") != "" && opts.last("t") != "tmpfs"
	if !ok || len(rest) != 2 || !standsIn && !slices.Contains([]string{"tmpfs", "nfs", "nfs4", "cifs"}, opts.last("t")) {
		return p.Fail(32, "mounting is not simulated, except with -t tmpfs, nfs or cifs")
	}
	if p.UID != 0 {
		return p.Fail(32, "%s: must be superuser to use mount.", rest[1])
	}
	at, err := p.view.Realpath(rest[1], false)
	if err != nil {
		return p.Fail(32, "%s: mount point does not exist.", rest[1])
	}
	if standsIn {
		p.Machine.NotTried("the source of the mount " + at)
	}
	f := &scratchFS{vfs.NewMem(p.Machine.Now), rest[0], opts.last("t"), cmp.Or(opts.last("o"), "rw")}
	if err := p.Machine.FS.Mount(at, f); err != nil {
		return p.Fail(32, "%s: %s.", at, Reason(err))
	}
	return 0
}

// Umount is umount(8), for what Mount has mounted.
func Umount(ctx context.Context, p *Proc) int {
	_, rest, ok := p.getopt("", "no-canonicalize", "internal-only", "lazy", "no-mtab")
	if !ok || len(rest) != 1 {
		return 1
	}
	at := vfs.Clean(p.Dir, rest[0])
	mounted := p.Machine.FS.Mounted(at)
	if mounted == nil {
		return p.Fail(32, "%s: not mounted.", at)
	}
	if detached, private := ctx.Value(detachedKey{}).(*sync.Map); private {
		detached.Store(at, true)
		return 0
	}
	if _, ours := mounted.(*scratchFS); !ours || p.UID != 0 {
		return p.Fail(32, "unmounting is not simulated, except by root for what mount has mounted")
	}
	if slices.ContainsFunc(p.Machine.FS.Mounts(), func(other string) bool { return strings.HasPrefix(other, at+"/") }) {
		return p.Fail(32, "%s: target is busy.", at)
	}
	if err := p.Machine.FS.Unmount(at); err != nil {
		return p.Fail(32, "%s: %s.", at, Reason(err))
	}
	return 0
}

// detachedKey finds the mount points that a private mount namespace has lost. Only awaitShare heeds them.
type detachedKey struct{}

func runUnshare(ctx context.Context, p *Proc) int {
	const options = 3
	args := p.Args()
	simulated := []string{"--mount --propagation private", "--mount --propagation slave"}
	if len(args) <= options || !slices.Contains(simulated, strings.Join(args[:options], " ")) {
		return Omitted(ctx, p)
	}
	return p.Run(context.WithValue(mountns.Enter(ctx), detachedKey{}, &sync.Map{}), args[options:]...)
}

func (m *Machine) isShare(at string) bool {
	return slices.Contains([]string{"nfs", "nfs4", "cifs"}, m.mounted(at).kind)
}

// awaitShare waits until the share answers on which a path lies, if any. It is false if the process was ended.
func (p *Proc) awaitShare(ctx context.Context, path string) bool {
	at, _ := p.Machine.FS.MountOf(vfs.Clean(p.Dir, path))
	if detached, private := ctx.Value(detachedKey{}).(*sync.Map); private {
		if _, gone := detached.Load(at); gone {
			return true
		}
	}
	if p.Machine.isShare(at) {
		_, _ = p.view.Stat(at) // an error is an answer
	}
	return !ended(ctx)
}

// runSync takes each share for one that has data to write.
func runSync(ctx context.Context, p *Proc) int {
	_, paths, ok := p.getopt("fd", "file-system=f", "data=d")
	if len(paths) == 0 {
		paths = p.Machine.FS.Mounts()
	}
	for _, path := range paths {
		ok = ok && p.awaitShare(ctx, path)
	}
	return boolStatus(ok)
}
