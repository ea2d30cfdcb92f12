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
func (n node) bootsFrom(mark NodeMark) []boot {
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

// boots are those that nobody asked for. During an upgrade, a task or a person may restart a node without guests.
func (s search) boots(n node) []Incident {
	var found []Incident
	all := n.bootsFrom(s.mark.Nodes[n.host])
	for k, next := range all[1:] {
		ended := all[k]
		i := Incident{Kind: Boot, Node: n.host, At: next.began, Look: "journalctl -n 50 -b " + ended.id}
		switch {
		case ended.id == bootID(n.restart.BootID):
			continue
		case ended.ending.IsZero():
			i.What = "it booted without a shutdown: it was fenced, crashed or lost power"
		case s.run.Upgrading && !n.stoppedGuests(ended.ending, next.began):
			continue
		default:
			i.What = "it was shut down outside pxrun, and booted"
		}
		i.Name = i.series() + "@" + next.id[:min(len(next.id), 8)] // a time from the uptime differs between readings
		found = append(found, i)
	}
	return found
}

func (n node) stoppedGuests(from, until time.Time) bool {
	return slices.ContainsFunc(n.tasks, func(t task) bool {
		within := !t.Start.Before(from.Truncate(time.Second)) && t.Start.Before(until)
		return within && (t.Kind == "qmshutdown" || t.Kind == "vzshutdown")
	})
}
