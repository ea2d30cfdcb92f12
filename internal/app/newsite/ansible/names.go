package ansible

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/runbooks"
)

var (
	notInHostName  = lazy.Compile(`[^\w.-]+`)
	notInGroupName = lazy.Compile(`[^\w-]+`)
)

// unique reserves a name. Unlike in Ansible, hosts, groups and clusters cannot share one.
func (w *writer) unique(wanted string) string {
	name := wanted
	for n := 2; w.taken[name]; n++ {
		name = wanted + "_" + strconv.Itoa(n)
	}
	w.taken[name] = true
	return name
}

// nameCluster reads GROUP or GROUP=NAME, and makes nodes of the group's hosts. A node has the short name that Proxmox VE knows it by.
func (w *writer) nameCluster(spec string) error {
	source, name, renamed := strings.Cut(spec, "=")
	if !renamed {
		name = strings.ReplaceAll(source, "_", "-")
	}
	g := w.inv.groupBy[source]
	if g == nil {
		return fmt.Errorf("there is no group %q.%s", source, diag.DidYouMean(source, slices.Sorted(maps.Keys(w.inv.groupBy))))
	}
	isNode := func(e *entry) bool {
		return strings.HasPrefix(e.name+".", name+".") && slices.Contains(e.ancestors(), g)
	}
	if !renamed && slices.ContainsFunc(w.entries, isNode) {
		name = fmt.Sprintf("%.7s-cluster", name)
		w.note("the cluster %s is renamed to %s, because a node has the same name", source, name)
	}
	if !runbooks.ValidName("cluster", name) || w.unique(name) != name {
		return fmt.Errorf("%q cannot be the name of a cluster: use %s=NAME, with up to 15 letters, digits and hyphens", name, source)
	}
	nodes := 0
	for _, e := range w.entries {
		if !slices.Contains(e.ancestors(), g) {
			continue
		}
		short, _, _ := strings.Cut(e.name, ".")
		if _, err := netip.ParseAddr(e.name); err == nil || !runbooks.ValidName("node", short) {
			w.note("%s is not imported as a node of %s: list the host by its name in the inventory, and set ansible_host=%s", e.name, name, e.address)
			continue
		}
		if w.taken[short] {
			w.note("%s is not imported as a node of %s: the name %s is already in use; import each cluster into a separate site", e.name, name, short)
			continue
		}
		e.cluster, w.names[&e.member] = name, w.unique(short)
		nodes++
	}
	if nodes == 0 {
		delete(w.taken, name)
		w.note("the cluster %s is not imported: the group %s has no hosts that can be nodes", name, source)
	}
	return nil
}

// nameOthers names the groups and the remaining hosts. Those whose names are usable keep them.
func (w *writer) nameOthers() {
	var later []func()
	name := func(kind string, m *member, wanted string) {
		if wanted == m.name && !w.taken[wanted] {
			w.names[m] = w.unique(wanted)
			return
		}
		later = append(later, func() {
			why := "is already in use"
			if wanted != m.name {
				why = "is not valid in a site"
			}
			if w.taken[wanted] {
				wanted += "_" + kind
			}
			w.names[m] = w.unique(wanted)
			w.note("the %s %s is renamed to %s, because its name %s", kind, m.name, w.names[m], why)
		})
	}
	for _, e := range w.entries {
		wanted := notInHostName.ReplaceAllString(e.name, "-")
		if !runbooks.ValidName("host", wanted) {
			wanted = strings.TrimRight(fmt.Sprintf("host-%.45s", wanted), "._-")
		}
		if e.cluster == "" {
			name("host", &e.member, wanted)
		}
	}
	for _, g := range w.groups {
		wanted := notInGroupName.ReplaceAllString(g.name, "_")
		if wanted == "" || strings.ContainsAny(wanted[:1], "-0123456789") {
			wanted = "group_" + wanted
		}
		name("group", &g.member, wanted)
	}
	for _, rename := range later {
		rename()
	}
}
