package labsite

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/runbooks"
)

// describesRunning reports whether a runbook requires a running cluster before the task that would form it. An imported
// site does, so it cannot be applied to fresh nodes.
func describesRunning(doc *runbooks.Document, cluster string) bool {
	for _, book := range doc.Builds() {
		forming := tasksOf("cluster_create", book.Steps)
		if book.Cluster == nil || book.Cluster.Name != cluster || len(forming) == 0 {
			continue
		}
		order := book.Tasks()
		for _, task := range tasksOf("preflight", book.Steps) {
			var check onNode[struct{ For string }]
			earlier := slices.Index(order, task) < slices.Index(order, forming[0])
			if earlier && check.evaluate(doc, task, engine.Scope{}) && check.args.For == "running" {
				return true
			}
		}
	}
	return false
}

// presentIn are the tasks of some modules in one cluster, without those that remove something.
func presentIn(doc *runbooks.Document, c *inventory.Cluster, modules ...string) []declared {
	return lists.Filter(declarations(doc, modules...), func(d declared) bool {
		return d.cluster == c.Name && d.get("ensure") != "absent"
	})
}

// declaredArbiter is the host of a cluster's qdevice task, or "".
func declaredArbiter(doc *runbooks.Document, c *inventory.Cluster) string {
	for _, task := range onNodes[struct{ Arbiter []string }](doc, "qdevice") {
		if doc.Site.Hosts[task.host].Cluster == c.Name && len(task.args.Arbiter) > 0 {
			return task.args.Arbiter[0]
		}
	}
	return ""
}

// runningSetup is what an imported site takes for granted: its QDevice, and the guests that its nodes list and no task creates.
func runningSetup(doc *runbooks.Document, c *inventory.Cluster) Setup {
	s := Setup{QDevice: declaredArbiter(doc, c)}
	created := valuesAt(presentIn(doc, c, "vm", "container"), "id")
	resources := valuesAt(presentIn(doc, c, "ha_resource"), "resources")
	replicated := valuesAt(presentIn(doc, c, "replication"), "guest")
	zfs := lists.First(presentIn(doc, c, "storage"), func(d declared) bool { return d.get("type") == "zfspool" })
	for _, h := range nodesOf(doc.Site, c) {
		for _, id := range h.Node.Guests {
			number := strconv.Itoa(id)
			if slices.Contains(created, number) {
				continue
			}
			const smallMiB = 128
			g := guest.Spec{ID: id, Name: "placeholder", MemoryMiB: smallMiB, Running: slices.Contains(h.Node.Running, id)}
			if slices.Contains(resources, "ct:"+number) {
				g.Type = "lxc"
			}
			if pool := zfs.get("pool"); pool != "" && slices.Contains(replicated, number) {
				storage := cmp.Or(zfs.get("id"), zfs.label)
				s.storages = fmt.Sprintf("zfspool: %s\n\tpool %s\n\tcontent images,rootdir\n\n", storage, pool)
				g.Disks = []guest.Disk{{Storage: storage, SizeGiB: 1}}
			}
			s.Guests = append(s.Guests, Guest{Node: h.Name, Spec: g})
		}
	}
	return s
}

func valuesAt(tasks []declared, path string) (values []string) {
	for _, d := range tasks {
		values = append(values, d.values[path]...)
	}
	return values
}
