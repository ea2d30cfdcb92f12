package incident

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// boot is one life of a node.
type boot struct {
	id    string
	began time.Time
	// ending is when it was told to shut down; zero if it never was.
	ending time.Time
}

// bootsFrom lists the boots from that of the mark to the present one. A volatile journal hides those between.
func (n node) bootsFrom(mark NodeBaseline) []boot {
	all := []boot{{id: mark.Boot}}
	for _, e := range n.journal {
		listed := slices.ContainsFunc(all, func(b boot) bool { return b.id == e.Boot })
		if !listed && e.Boot != n.boot && e.at().After(mark.At) {
			all = append(all, boot{id: e.Boot, began: e.at()})
		}
	}
	if n.boot != mark.Boot {
		all = append(all, boot{id: n.boot, began: n.booted})
	}
	for i, b := range all {
		if e, told := lists.Find(n.journal, func(e entry) bool { return e.Boot == b.id && e.ID == shutdownBegins }); told {
			all[i].ending = e.at()
		}
	}
	return all
}

// reboot is the step from one boot to the next.
type reboot struct{ ended, next boot }

// boots are all boots since the mark.
func (s search) boots(n node) (found []candidate) {
	all := n.bootsFrom(s.mark.Nodes[n.host])
	for k, next := range all[1:] {
		ended := all[k]
		c := candidate{node: &n, reboot: reboot{ended, next}}
		c.Incident = Incident{Kind: Boot, Node: n.host, At: next.began, Look: "journalctl -n 50 -b " + ended.id}
		switch {
		case s.plannedReboot(c):
			c.What = "pxrun rebooted the node"
		case ended.ending.IsZero():
			c.What = "the node booted without a clean shutdown: it was fenced, crashed or lost power"
		default:
			c.What = "the node was shut down and booted again, but not by pxrun"
		}
		c.Name = c.series() + "@" + next.id[:min(len(next.id), 8)] // a time from the uptime differs between readings
		found = append(found, c)
	}
	return found
}

func (search) plannedReboot(c candidate) bool {
	return c.reboot.ended.id == bootID(c.node.restart.BootID)
}

func (s search) emptyNodeReboot(c candidate) bool {
	shutdown := c.reboot.ended.ending
	return s.run.Upgrading && !shutdown.IsZero() && !c.node.stoppedGuests(shutdown, c.reboot.next.began)
}

func (n node) stoppedGuests(from, until time.Time) bool {
	return slices.ContainsFunc(n.tasks, func(t task) bool {
		within := !t.Start.Before(from.Truncate(time.Second)) && t.Start.Before(until)
		return within && (t.Kind == "qmshutdown" || t.Kind == "vzshutdown")
	})
}
