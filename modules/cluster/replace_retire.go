package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

// planRetirement is planRemoval for a node without a successor: all that names the node is removed, as node_remove does it.
func (r *replacing) planRetirement(ctx context.Context, t module.Target, left []pve.Leftover) (changes []module.Change, err error) {
	if r.listed { // ha-manager accepts only members
		if changes, err = r.leaveMaintenance(ctx, t, "which HA would otherwise remember"); err != nil {
			return nil, err
		}
	}
	var rules []module.Change
	unfinished := r.record.Format > 0
	for _, l := range left {
		switch _, rule, _ := strings.Cut(l.ID, "/"); {
		case isFolder(l):
			unfinished = unfinished || l.Keep == ""
		case l.Kind == pve.LeftRule && l.Rest == "":
			c := r.command("ha/"+l.ID, "delete HA rule "+rule+", which names no other node", "ha-manager", "rules", "remove", rule)
			c.Action = module.Delete
			rules = append(rules, c)
		case l.Keep == "":
			r.left = append(r.left, l)
		case l.Kind == pve.LeftCeph || l.Kind == pve.LeftReplication: // the earlier steps remove the daemons and the guests
		default:
			t.Warn("", "left behind: "+l.Saw+"; "+l.Keep)
		}
	}
	changes = slices.Concat(changes, r.changes(r.from), rules)
	for i := range changes {
		changes[i].Implied = true // the drain enables maintenance mode, and may turn a replication job towards the node
	}
	if len(changes) == 0 && !unfinished {
		return nil, nil
	}
	changes = append(changes, r.endRetirement())
	resilience.Review(t, changes)
	return changes, nil
}

func isFolder(l pve.Leftover) bool { return l.Kind == pve.LeftFolder || l.Kind == pve.LeftFiles }

// endRetirement removes the node's folder, which can be judged only after its guests have left, and then the record.
func (r *replacing) endRetirement() module.Change {
	c := r.command("retired", "remove the certificates and settings in /etc/pve/nodes/"+r.node, "rm", "-f", replaceRecordPath(r.node))
	c.Action, c.Risk = module.Delete, module.RiskDestructive
	c.Host, c.Undoes = r.node, []string{module.EverythingOn(r.node)} // also those of a run that was killed during the power-off
	resilience.Attach(&c, func(l *resilience.Layout) { l.RemoveCeph(r.node) })
	deleteRecord := c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		left, err := readLeftovers(ctx, t, r.from, r.node, r.addrs)
		for _, l := range left {
			if err == nil && isFolder(l) && l.Keep == "" {
				err = r.cleaning(r.from, l).Apply(ctx, t)
			}
		}
		if err != nil {
			return err
		}
		t.Warn("", r.siteEdits(t))
		return deleteRecord(ctx, t)
	}
	return c
}

// siteEdits says what the site must lose or gain with the node.
func (r *replacing) siteEdits(t module.Target) string {
	h, _ := t.Site().Host(r.node)
	qdevice := `must have no task "qdevice"`
	if len(r.others())%2 == 0 {
		qdevice = `should have a task "qdevice"`
	}
	return fmt.Sprintf("never start %s again. Delete node %[1]q (%s:%d) and all references to it from the site. With %s, the site %s. "+
		"Then apply the site, which also replaces any Ceph daemons that are now missing",
		r.node, h.Range.Filename, h.Range.Start.Line, humanize.Count(len(r.others()), "node"), qdevice)
}
