package updates

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
)

// nextRelease returns the installed packages, except the kernel, that are newer in a new installation of the next release.
func (n *Node) nextRelease() []version {
	next, err := cluster.ReleaseOf(n.manager())
	if err != nil {
		return nil // upgraded to a major release that the lab does not have
	}
	var out []version
	for _, p := range next.Packages {
		if p != next.KernelPackage() && !n.Node.Release().Has(p.Name, p.Version) {
			out = append(out, version{p.Name, p.Version})
		}
	}
	return out
}

// lastKernel91 is the newest kernel of the series that 9.1 is installed with and 9.2 is not.
var lastKernel91 = version{"proxmox-kernel-6.17", "6.17.4-1"}

// nextKernel returns a newer kernel of the installed series: the lab has no proxmox-default-kernel that would bring another one.
func (n *Node) nextKernel() []version {
	name := n.Node.Release().KernelPackage().Name
	if name == lastKernel91.name {
		return []version{lastKernel91}
	}
	return n.nextVersions(name)
}

// nextVersions returns packages as the next release has them. Where that has nothing newer, a next revision is invented.
func (n *Node) nextVersions(names ...string) []version {
	now := n.Node.Release()
	next, _ := cluster.ReleaseOf(n.manager()) // an unknown release has no packages
	var out []version
	for _, p := range now.Packages {
		if !slices.Contains(names, p.Name) {
			continue
		}
		v := version{p.Name, nextRevision(p.Version)}
		for _, q := range next.Packages {
			if q.Name == p.Name && !now.Has(q.Name, q.Version) {
				v.version = q.Version
			}
		}
		out = append(out, v)
	}
	return out
}

// nextRevision increments the number that a version ends with.
func nextRevision(v string) string {
	head := strings.TrimRight(v, "0123456789")
	last, _ := strconv.Atoi(v[len(head):]) // no number counts as 0
	return head + strconv.Itoa(last+1)
}
