package runbooks

import (
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

var (
	// What Proxmox VE accepts as the name of a node or a cluster (reference §1.1).
	nodeName = lazy.Compile(`^[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?$`)
	// Other hosts may also bear the name that DNS knows them by.
	hostName = lazy.Compile(`^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$`)
)

// reserved are the words that have a meaning of their own where the name of a cluster or node may stand: cluster.nodes
// and cluster.lab.name.
var reserved = map[string]bool{"name": true, "nodes": true, "all": true}

// ValidName reports whether a "host", "node" or "cluster" may have the name.
func ValidName(kind, name string) bool { return checkName(kind, name, hcl.Range{}) == nil }

func checkName(kind, name string, at hcl.Range) diag.List {
	wrong := func(format string, args ...any) diag.List {
		return diag.Error("Invalid name", fmt.Sprintf(format, args...), at)
	}
	const rule = "letters, digits and hyphens, and begins and ends with a letter or a digit"
	switch {
	case kind == "host" && !hostName.MatchString(name):
		return wrong("%q is not a valid name for a host: a name consists of letters, digits, dots, hyphens and underscores, and begins and ends with a letter or a digit.", name)
	case kind != "host" && !nodeName.MatchString(name):
		return wrong("%q is not a valid name for a %s: Proxmox VE requires a name that consists of %s.", name, kind, rule)
	case kind == "cluster" && len(name) > 15:
		return wrong("%q has %d characters; Proxmox VE accepts up to 15 in the name of a cluster.", name, len(name))
	case len(name) > 63:
		return wrong("%q has %d characters; a host name may have up to 63.", name, len(name))
	case reserved[name]:
		return wrong("The name %q is reserved in expressions and in --limit. Choose another name.", name)
	}
	return nil
}

// checkNameCase finds names that differ only in case. In one cluster they are one host name; elsewhere they are only easy to mix up.
func (l *loader) checkNameCase() {
	seen := map[string]*hostDecl{}
	for _, h := range l.skeleton.hosts {
		key := strings.ToLower(h.name)
		if other := seen[key]; other != nil {
			problem := diag.Warning
			if h.cluster != nil && h.cluster == other.cluster {
				problem = diag.Error
			}
			l.report(problem("Names differ only in case", fmt.Sprintf("%q and %q (%s) are the same host name. Rename one of them.", h.name, other.name, place(other.block.DefRange)), h.block.LabelRanges[0]))
		}
		seen[key] = h
	}
}
