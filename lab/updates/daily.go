package updates

import (
	"context"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/pxrun/pxrun/lab/clock"
	"github.com/pxrun/pxrun/lab/machine"
)

// pve-daily-update.timer fires at 01:00, plus a random delay of up to five hours.
const (
	dailyAt     = time.Hour
	dailySpread = 5 * time.Hour
	// dailyGrace keeps a short session with the lab the same at every time of day.
	dailyGrace = 15 * time.Minute
)

// nextDaily is the first refresh of a node after a time. The delay follows from the node's name and the day.
func nextDaily(name string, after time.Time) time.Time {
	for day := after.UTC().Truncate(24 * time.Hour); ; day = day.AddDate(0, 0, 1) {
		sum := fnv.New32a()
		fmt.Fprint(sum, name, day.Unix())
		if due := day.Add(dailyAt + time.Duration(sum.Sum32())*time.Second%dailySpread); due.After(after) {
			return due
		}
	}
}

// RefreshDaily lets the node run apt-get update every night, until the clock is closed. A node that is off misses its turn.
func (n *Node) RefreshDaily(c clock.Clock, name string) {
	m := n.Machine
	due := nextDaily(name, m.Now().Add(dailyGrace))
	var tick func()
	tick = func() {
		if !m.Now().Before(due) { // the time of day does not follow the lab's speed
			due = nextDaily(name, m.Now())
			m.Work([]string{"/usr/bin/pveupdate"}, func(ctx context.Context) {
				m.Exec(ctx, machine.Proc{Argv: []string{"/usr/bin/apt-get", "-qq", "update"}, Dir: "/"})
			})
		}
		c.AfterFunc(max(due.Sub(m.Now()), time.Minute), tick)
	}
	tick()
}
