package labsite

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/runbooks"
)

// sampleSpec adds the machines that the clusters need, and describes each cluster.
func sampleSpec(spec lab.Spec, doc *runbooks.Document, o Options) (lab.Spec, []lab.Formed, error) {
	site := doc.Site
	var all []lab.Formed
	hasCeph := false // a lab has at most one Ceph
	for _, c := range site.Clusters {
		if len(c.Nodes) == 0 {
			continue
		}
		want := Setup{Guests: sampleGuests(c.Nodes, 100*(len(all)+1))}
		if len(c.Nodes) == 2 {
			want.QDevice = "lab-qdevice" // without it neither node may go down
		}
		if describesRunning(doc, c.Name) {
			want.QDevice = declaredArbiter(doc, c)
		}
		if wantsPlaceholders(doc, c) {
			want.Guests = nil
		}
		if !hasCeph && len(c.Nodes) >= monitors && declaresOSDs(site, c) {
			want.Ceph, hasCeph = true, true
		}
		want.master = o.Master
		g, err := grow(spec, site, c, want, o.Release)
		if err != nil {
			return spec, nil, err
		}
		g.formed.Node, g.formed.Lists = c.Nodes[0], map[string]time.Duration{}
		for _, node := range c.Nodes {
			g.formed.Lists[node] = 0
			if len(o.Updates) == 0 {
				g.machine(node).Updates = []string{"release"}
			}
		}
		spec, all = g.spec, append(all, g.formed)
	}
	if len(all) == 0 {
		return spec, nil, controller.Invalid("--formed needs a cluster with nodes, and the site has none")
	}
	return spec, all, nil
}

func declaresOSDs(site *inventory.Site, c *inventory.Cluster) bool {
	return slices.ContainsFunc(site.Hosts, func(h inventory.Host) bool { return h.Cluster == c.Name && h.Node != nil && len(h.Node.OSDs) > 0 })
}

// sampleGuests spreads a few guests over the nodes. Only VMs run, so that a cluster needs no guest policy.
func sampleGuests(nodes []string, firstID int) []Guest {
	canMigrate := len(nodes) > 1
	var guests []Guest
	for i, spec := range []guest.Spec{
		{Name: "db1", Tags: []string{"database"}},
		{Name: "db2", Tags: []string{"database"}},
		{Name: "web1", Tags: []string{"web"}},
		{Name: "web2", Tags: []string{"web"}},
		{Name: "mail"},
		{Name: "build", Type: "lxc"},
	} {
		spec.ID, spec.MemoryMiB, spec.Disks = firstID+i, 2048, []guest.Disk{{Storage: "shared", SizeGiB: 16}}
		if spec.Type != "lxc" {
			spec.Running, spec.Disks[0].Format = true, "qcow2" // raw files have no snapshots
		}
		g := Guest{Node: nodes[i%len(nodes)], Spec: spec}
		if canMigrate && slices.Contains(spec.Tags, "database") {
			g.HA = map[string]string{"state": "started"}
		}
		guests = append(guests, g)
	}
	return guests
}
