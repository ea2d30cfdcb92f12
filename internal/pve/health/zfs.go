package health

import (
	_ "embed"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Without the kernel's module there is no pool. A storage that needs one is reported as inactive.
var zfsRead = script("h_zfs", shellfile.Fill(zfsFile, "alone", alone, "list_mark", listMark))

//go:embed zfs.sh
var zfsFile string

const (
	listMark   = "#list"
	poolOnline = "ONLINE"
)

func init() { registerLocal(localCheck{read: zfsRead, judge: Local.zfs, look: "zpool status"}) }

// Pool is an imported ZFS pool.
type Pool struct {
	Name    string
	Percent int64 // how full it is

	state                string
	resilvering, damaged bool
	devices              []vdev
}

// vdev is a row of a pool's configuration.
type vdev struct {
	name, state string
	depth       int
	erred       bool
}

// Pools are none if they cannot be read, which is a finding.
func (l Local) Pools() []Pool {
	text, _ := l.node.text(zfsRead.Name)
	return parsePools(text)
}

// poolHasSpace reports whether a storage is on a ZFS pool that is not filling up. The usage of a storage includes the
// space that thick volumes have reserved, while that of a pool counts only written data.
func (l Local) poolHasSpace(entry config.Section) bool {
	name, _, _ := strings.Cut(entry.Values["pool"], "/")
	hasSpace := func(p Pool) bool { return p.Name == name && p.Percent < fullWarning }
	return entry.Type == "zfspool" && slices.ContainsFunc(l.Pools(), hasSpace)
}

var poolHeading = lazy.Compile(`(?m)^ *pool: `)

func parsePools(text string) (pools []Pool) {
	status, list, _ := strings.Cut(text, listMark)
	used := map[string]int64{}
	for line := range strings.Lines(list) {
		name, percent, _ := strings.Cut(strings.TrimSpace(line), "\t")
		percent, _, _ = strings.Cut(percent, "\t")
		used[name] = number(strings.TrimSuffix(percent, "%"))
	}
	for _, part := range poolHeading.Compiled().Split(status, -1)[1:] {
		p := parsePool(part)
		p.Percent = used[p.Name]
		pools = append(pools, p)
	}
	return pools
}

var vdevStates = []string{poolOnline, "DEGRADED", "FAULTED", "OFFLINE", "REMOVED", "UNAVAIL"}

func parsePool(text string) (p Pool) {
	p.Name, text, _ = strings.Cut(text, "\n")
	for line := range strings.Lines(text) {
		switch f := strings.Fields(line); {
		case len(f) < 2:
		case f[0] == "state:":
			p.state = f[1]
		case f[0] == "scan:" && f[1] == "resilver" && strings.Contains(line, "in progress"):
			p.resilvering = true
		case f[0] == "errors:":
			p.damaged = f[1] != "No"
		case len(f) >= 5 && slices.Contains(vdevStates, f[1]):
			p.devices = append(p.devices, vdev{
				name: f[0], state: f[1], depth: strings.Index(line, f[0]),
				erred: number(f[2])+number(f[3])+number(f[4]) > 0,
			})
		}
	}
	return p
}

// disks names those that are not online, and the others that have had errors.
func (p Pool) disks() (lost, erred []string) {
	for i, d := range p.devices {
		isGroup := i+1 < len(p.devices) && p.devices[i+1].depth > d.depth
		switch {
		case isGroup:
		case d.state != poolOnline:
			lost = append(lost, d.name+" is "+d.state)
		case d.erred:
			erred = append(erred, d.name)
		}
	}
	return lost, erred
}

func (p Pool) serves() bool { return p.state == poolOnline || p.state == "DEGRADED" }

func (Local) zfs(text string) (found []pve.Finding) {
	for _, p := range parsePools(text) {
		found = append(found, p.findings()...)
	}
	return found
}

func (p Pool) findings() (found []pve.Finding) {
	about := func(subject, saw, remedy string) pve.Finding {
		return pve.Finding{
			Subject: p.Name + subject, Saw: "the pool " + p.Name + " " + saw,
			Look: "zpool status " + shellescape.Quote(p.Name), Remedy: remedy,
		}
	}
	reset := "zpool clear " + shellescape.Quote(p.Name)
	lost, erred := p.disks()
	state := strings.TrimSuffix("is "+p.state+": "+few(lost), ": ")
	switch {
	case !p.serves():
		f := about(":suspended", state, "reconnect the pool's disks, then "+reset)
		f.Severity, f.Degraded = pve.Critical, true
		f.Losses = []pve.Loss{{Part: p.Name}}
		return []pve.Finding{f}
	case p.state != poolOnline:
		found = append(found, degraded(about("", state, "replace the disk that failed, and wait for the resilver"), max(len(lost), 1)))
	case len(lost) > 0: // a cache, which holds no copy
		found = append(found, about(":cache", state, "replace the disk, or remove it from the pool"))
	}
	if p.resilvering {
		found = append(found, about(":resilver", "is being resilvered", "wait for the resilver"))
	}
	if len(erred) > 0 {
		f := about(":errors", "has had errors on "+few(erred), "check disks and cables, then "+reset)
		f.Fault.Level = len(erred)
		found = append(found, f)
	}
	if p.damaged {
		found = append(found, about(":data", "has damaged data", "restore the files that zpool status -v lists, then scrub the pool"))
	}
	return append(found, p.Fullness("", fullWarning)...)
}
