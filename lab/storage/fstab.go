package storage

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/mountns"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/spf13/pflag"
)

// mountPatience is how long mount.nfs tries to reach a server.
const mountPatience = 2 * time.Minute

// nfsExport is the export that a source such as nas:/export names, or nil.
func (n *Node) nfsExport(kind, source string) *export {
	if kind != "nfs" && kind != "nfs4" {
		return nil
	}
	server, name, _ := strings.Cut(source, ":")
	return n.w.find("nfs", server, name)
}

// mountPrograms answers for mount and umount where they concern an export of the lab.
func (n *Node) mountPrograms(ctx context.Context, p *machine.Proc) (code int, handled bool) {
	name := p.Name()
	if p.UID != 0 || (name != "mount" && name != "umount") {
		return 0, false
	}
	f := pflag.NewFlagSet(name, pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	kind, options := f.StringP("types", "t", "", ""), f.StringP("options", "o", "rw", "")
	lazy, force := f.BoolP("lazy", "l", false, ""), f.BoolP("force", "f", false, "")
	verbatim, internal := f.BoolP("no-canonicalize", "c", false, ""), f.BoolP("internal-only", "i", false, "")
	if name == "mount" {
		f.BoolP("no-mtab", "n", false, "")
	}
	if f.Parse(p.Args()) != nil {
		return 0, false
	}
	if name == "umount" {
		return n.umount(p, f.Arg(0), *lazy || *force || (*verbatim && *internal))
	}
	if private := mountns.Of(ctx); private != nil && f.NArg() == 2 {
		return n.mountPrivately(p, private, *kind, f.Arg(0), f.Arg(1), *options), true
	}
	source, point := f.Arg(0), f.Arg(1)
	for _, entry := range n.readFstab() {
		if f.NArg() == 1 && entry[1] == f.Arg(0) {
			source, point, *kind, *options = entry[0], entry[1], entry[2], entry[3]
		}
	}
	e := n.nfsExport(*kind, source)
	if e == nil {
		return 0, false
	}
	at, err := p.View().Realpath(point, false)
	if err != nil {
		return p.Fail(32, "mount point %s does not exist", point), true
	}
	if !n.mountNFS(ctx, e, source, at, *options) {
		return p.Fail(32, "Connection timed out for %s on %s", source, at), true
	}
	return 0, true
}

// umount waits for the server unless it is told not to ask it.
func (n *Node) umount(p *machine.Proc, at string, unasked bool) (code int, handled bool) {
	n.w.mu.Lock()
	e := n.mounts[at]
	n.w.mu.Unlock()
	if e == nil {
		return 0, false
	}
	if !unasked {
		if _, err := p.View().Stat(at); err != nil {
			return p.Fail(32, "%s: %s.", at, machine.Reason(err)), true
		}
	}
	n.unmount(at)
	return 0, true
}

func (n *Node) answers(e *export) bool {
	n.w.mu.Lock()
	hung := e.hung
	n.w.mu.Unlock()
	return !hung && n.reaches(e.Kind, e.on.Name())
}

func (n *Node) mountNFS(ctx context.Context, e *export, source, at, options string) (mounted bool) {
	for end := n.elapsed() + mountPatience; !n.answers(e); {
		if n.elapsed() > end || n.w.cluster.Clock().Sleep(ctx, retry) != nil {
			return false
		}
	}
	kind := "nfs4"
	if strings.Contains(options, "vers=3") {
		kind = "nfs"
	}
	return n.mount(at, source, kind, options, e) == nil
}

// readFstab returns the fields of each entry of /etc/fstab.
func (n *Node) readFstab() (entries [][]string) {
	table, _ := n.n.Machine().FS.ReadFile("/etc/fstab") // it need not exist
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) >= 4 && !strings.HasPrefix(f[0], "#") {
			f[1] = strings.ReplaceAll(f[1], `\040`, " ")
			entries = append(entries, f)
		}
	}
	return entries
}

// mountListed mounts the exports of /etc/fstab, as a boot does.
func (n *Node) mountListed() {
	m := n.n.Machine()
	for _, f := range n.readFstab() {
		if slices.Contains(strings.Split(f[3], ","), "noauto") {
			continue
		}
		e, at := n.nfsExport(f[2], f[0]), f[1]
		mount := func(ctx context.Context) { n.mountNFS(ctx, e, f[0], at, f[3]) }
		switch {
		case e == nil:
		case n.answers(e):
			mount(n.w.ctx)
		default:
			m.Work([]string{"/sbin/mount.nfs", f[0], at}, mount)
		}
	}
}
