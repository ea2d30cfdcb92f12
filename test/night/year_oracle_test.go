package night_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// watchPower counts the boots of each node, and fails the test if the NAS goes down under a client.
func (y *year) watchPower() {
	for _, node := range y.hosts {
		boots := new(atomic.Int32)
		y.boots[node] = boots
		y.lab.Machine(node).OnPower(func(up bool) {
			if up {
				boots.Add(1)
			}
		})
	}
	if !y.shared {
		return
	}
	y.lab.Machine("nas").OnPower(func(up bool) {
		if up || y.over.Load() { // the lab starts no guest without its storage
			return
		}
		for id, nodes := range withoutVisitors(y.lab.Guests().Places()) {
			assert.False(y.t, len(nodes) > 0 && y.guests[id].onSharedStorage(), "guest %d runs without its storage", id)
		}
	})
}

func (y *year) awake() []string {
	return lists.Filter(y.hosts, func(node string) bool { return node != y.sleeper || !y.asleep })
}

// requireUnharmed holds after every night, however it has ended.
func (y *year) requireUnharmed() {
	for _, node := range y.awake() {
		require.True(y.t, y.lab.Machine(node).Up(), "%s is down", node)
		for back := range y.boots[node].Swap(0) {
			end := y.shell(node, fmt.Sprintf("journalctl -b -%d -n 20", back+1))
			require.Contains(y.t, end, "Journal stopped", "%s was fenced or reset", node)
			y.count("boots", node)
		}
	}
	for id, r := range y.guests {
		require.Equal(y.t, r.Running, len(y.lab.Guests().Where(id)) == 1, "whether guest %d runs", id)
	}
}

// checkDowntimes compares the outages of a night with its plan. No fault of a year stops a guest.
func (y *year) checkDowntimes(announced admin.Announced, outages []guest.Outage) {
	assert.Empty(y.t, announced.Violations(outages))
	for id, downtime := range admin.Downtimes(outages) {
		y.count("guests down in a night", id, downtime.Round(time.Second))
		y.peaks["downtime, s"] = max(y.peaks["downtime, s"], int(downtime.Seconds()))
	}
}

// undone lists what the nodes lack.
func (y *year) undone() (left []string) {
	for _, node := range y.awake() {
		m := y.lab.Machine(node)
		for name, version := range y.versions {
			if p, _ := m.Installed(name); p.Version != version {
				left = append(left, fmt.Sprintf("%s has %s %s", node, name, p.Version))
			}
		}
		if m.Kernel() != y.kernel+"-pve" {
			left = append(left, node+" runs "+m.Kernel())
		}
	}
	if strings.Contains(y.file("pve1", "/etc/pve/ha/manager_status"), `"maintenance"`) {
		left = append(left, "a node is in maintenance")
	}
	return left
}

func (y *year) outcomeSince(began time.Time) (schedule.Outcome, bool) {
	return lists.Find(y.entry("weekly").History, func(o schedule.Outcome) bool { return o.Due.After(began.Add(-time.Hour)) })
}

// playedNight is what the oracle knows of a night.
type playedNight struct {
	eve   eve
	began time.Time
	// warned are the problems that were notified before the night.
	warned, mail []string
	outlasted    bool // by a backup
}

// judgeNight requires that the night is done or explained.
func (y *year) judgeNight(n playedNight) {
	y.count("nights")
	y.requireUnharmed()
	left := y.undone()
	last, ended := y.outcomeSince(n.began)
	if !ended {
		left = append(left, "no outcome is recorded")
	} else if !last.Succeeded() {
		left = append(left, fmt.Sprint(last.Status, ": ", last.Reason))
	}
	if len(left) == 0 {
		y.count("nights done")
		clear(y.refusedLastNight)
		return
	}
	require.False(y.t, ended && last.Succeeded(), "the run claims success: %s", left)
	report := lists.First(n.mail, func(text string) bool {
		return strings.Contains(text, "Started by schedule") || (!ended && strings.Contains(text, "may have been missed"))
	})
	known := excuses{fault: y.broken, warned: n.warned, nodes: len(y.hosts), nodeOf: y.nodeOf, longBackup: n.outlasted}
	if y.auto {
		y.judgeRefusal(n.eve, report, known)
	}
	require.Empty(y.t, known.unexplained(report), "neither a real fault nor an earlier notification explains this: %s", left)
	switch {
	case showsFault(report, y.broken):
		y.count("nights explained by a real fault", left)
	case known.followsFromBackup(report):
		y.count("nights explained by a backup that outlasts the window", left)
	default:
		y.count("nights explained by an earlier notification", left)
	}
}
