package report

import (
	"fmt"
	"math"
	"strings"
)

// unitStop is what a change does to a systemd unit.
type unitStop struct{ unit, verb, condition string }

func unitStopOf(c plannedChange) unitStop {
	stop := unitStop{unit: c.Impact.Unit, verb: "restarted", condition: c.condition}
	if c.Impact.Off == c.Impact.Unit {
		stop.verb = "stopped"
	}
	return stop
}

// unitLines name the units that stop: "cron.service on pve2, restarted, if task.options.changed". Units share a line if
// the rest is the same. Unless whole is set, long lists of hosts, units and lines end in a count.
func unitLines(stops folded[unitStop], whole bool) (lines []string) {
	mostHosts, most := 3, shortStops
	if whole {
		mostHosts, most = math.MaxInt, math.MaxInt
	}
	type ending struct{ hosts, verb, condition string }
	var units folded[ending]
	hosts := map[ending][]string{}
	for _, stop := range stops.keys {
		key := ending{strings.Join(stops.on[stop], " "), stop.verb, stop.condition}
		units.add(key, stop.unit)
		hosts[key] = stops.on[stop]
	}
	more := 0
	for i, key := range units.keys {
		if i >= most {
			more += len(units.on[key])
			continue
		}
		line := fmt.Sprintf("%s on %s, %s", hostList(units.on[key], most), hostList(hosts[key], mostHosts), key.verb)
		lines = append(lines, withCondition(line, key.condition))
	}
	if more > 0 {
		lines = append(lines, "and "+Count(more, "more unit"))
	}
	return lines
}
