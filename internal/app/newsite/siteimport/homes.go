package siteimport

import (
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/zclconf/go-cty/cty"
)

// statusFile has what the nodes last reported of their guests.
const statusFile = ".rrd"

// guestsOf writes which guests a node has and which of them run, for a recovery: most backups do not tell.
func (w *writer) guestsOf(node *hclwrite.Body, name string) {
	if w.Storage == nil {
		return
	}
	var ids, running []int64
	rows, reported := pve.RRDGuests.Rows(string(w.Rest.Text(statusFile))), true
	for _, g := range w.Storage.Guests {
		id, err := strconv.ParseInt(g.ID, 10, 64)
		if err != nil || g.Node != name {
			continue
		}
		ids = append(ids, id)
		if row := rows[g.ID]; len(row) < 3 {
			reported = false
		} else if row[2] != "stopped" {
			running = append(running, id)
		}
	}
	if len(ids) == 0 {
		return
	}
	setIDs(node, "guests", ids)
	if reported {
		setIDs(node, "running", running)
	}
}

func setIDs(b *hclwrite.Body, name string, ids []int64) {
	slices.Sort(ids)
	b.SetAttributeValue(name, cty.TupleVal(lists.Map(ids, cty.NumberIntVal)))
}

// noteStrandedGuests names the guests whose configuration is in the folder of a node that is not a member.
func (w *writer) noteStrandedGuests() {
	members := w.nodeNames()
	for _, g := range w.Storage.Guests {
		if !slices.Contains(members, g.Node) {
			w.note("guest %s cannot start: its configuration is in /etc/pve/nodes/%s, and %[2]s is not a node of the cluster. "+
				"If the guest runs nowhere else, move its configuration to a node that has its disks, and import again", g.ID, g.Node)
		}
	}
}
