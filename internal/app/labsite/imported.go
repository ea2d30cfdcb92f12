package labsite

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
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

// wantsPlaceholders reports whether a site describes nodes in service, and lists their guests.
func wantsPlaceholders(doc *runbooks.Document, c *inventory.Cluster) bool {
	if !slices.ContainsFunc(nodesOf(doc.Site, c), func(h inventory.Host) bool { return len(h.Node.Guests) > 0 }) {
		return false
	}
	standalone := len(c.Nodes) == 1 && len(presentIn(doc, c, "preflight")) > 0
	return standalone || describesRunning(doc, c.Name)
}
