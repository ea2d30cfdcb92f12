package summary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Leftover describes the temporary changes that remain on one host.
type Leftover struct{ Host, Text string }

// Leftovers lists the temporary changes by host. Unless all is set, it shortens long lists.
func Leftovers(s event.Summary, all bool) []Leftover {
	var hosts []string
	undos := map[string][]module.Undo{}
	for _, u := range s.Left {
		host := cmp.Or(u.About, u.Host)
		hosts = lists.AppendNew(hosts, host)
		undos[host] = append(undos[host], u)
	}
	return lists.Map(hosts, func(host string) Leftover {
		if all {
			return Leftover{host, strings.Join(lists.Map(undos[host], module.Undo.Describe), "; ")}
		}
		return Leftover{host, describeBriefly(undos[host], s.Nodes.Of(host).OutOfService)}
	})
}

func describeBriefly(undos []module.Undo, drained bool) string {
	var states, minor, away []string
	for _, u := range undos {
		switch {
		case u.Guest != nil && u.Guest.From != u.Guest.To:
			away = append(away, u.Guest.Guest)
		case u.Minor:
			minor = append(minor, u.Describe())
		default:
			states = lists.AppendNew(states, u.Describe())
		}
	}
	onlyDrainRecord := drained && len(minor) == 1 // the node's state says as much
	if !onlyDrainRecord {
		states = append(states, minor...)
	}
	if len(states) > mostNames {
		states = append(states[:mostNames], fmt.Sprintf("and %d more", len(states)-mostNames))
	}
	if len(away) > 0 {
		slices.Sort(away)
		states = append(states, "not migrated back: "+humanize.Few(away, 3))
	}
	return cmp.Or(strings.Join(states, "; "), undos[0].Describe())
}
