package storage

import (
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/vfs"
)

// mountPrivately mounts a tmpfs or a share in a mount namespace. It gives up at once, as with the option retry=0.
func (n *Node) mountPrivately(p *machine.Proc, mounts *sync.Map, kind, source, at, options string) int {
	if kind == "tmpfs" {
		if _, err := p.View().Stat(at); err != nil {
			return p.Fail(32, "%s: mount point does not exist.", at)
		}
		mounts.Store(at, &mount{Mem: vfs.NewMem(p.Machine.Now), source: source, kind: kind, options: options})
		return 0
	}
	e, user := n.nfsExport(kind, source), ""
	if parts := strings.Split(strings.TrimPrefix(source, "//"), "/"); kind == "cifs" && len(parts) > 1 {
		e = n.w.find(kind, parts[0], parts[1])
		_, user, _ = strings.Cut(options, "username=")
		user, _, _ = strings.Cut(user, ",")
	}
	switch {
	case e == nil:
		return p.Fail(32, "mounting %s failed: No such file or directory", source)
	case !n.answers(e):
		return p.Fail(32, "Connection timed out for %s on %s", source, at)
	case kind == "cifs" && !e.admits(user, p.Env["PASSWD"]):
		return p.Fail(32, "error(13): Permission denied")
	}
	mounts.Store(at, &mount{Mem: e.fs, source: source, kind: kind, options: options, total: e.size()})
	return 0
}
