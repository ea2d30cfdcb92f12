package night_test

import (
	"os"
	"path/filepath"
	"regexp"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

// audience is who must learn of a mishap that stops the upgrades.
type audience int

const (
	// byCheck is the check of the last success: status names the problem, and a message does so every week.
	byCheck audience = iota
	// byMessage is any message to a person. The controller has no schedule left to check.
	byMessage
	// byLoader is the message about files that do not load. The check follows when they load again.
	byLoader
	// byMonitor is for a controller that can send nothing.
	byMonitor
	// byNobody is for a declared stop, and for events that stop nothing.
	byNobody
)

// mishap breaks the set-up. The year restores the site file and the admin's habits; cause registers other repairs.
type mishap struct {
	name  string
	heard audience
	cause func(y *brokenYear)
}

func editing(old, replacement string) func(*brokenYear) {
	return func(y *brokenYear) { y.editSite(old, replacement) }
}

// adding puts a line into the schedule.
func adding(line string) func(*brokenYear) { return editing("# more", line) }

func pausing(flags ...string) func(*brokenYear) {
	return func(y *brokenYear) {
		y.timer.must(append([]string{"schedule", "pause", "weekly"}, flags...)...)
		y.restore = func() { y.timer.must("schedule", "resume", "weekly") }
	}
}

const approvalBlock = `approval { before = "12h" }`

var declaredStops = []mishap{
	{"pause with an end", byNobody, pausing("--until", "30d")},
	{"freeze", byNobody, adding(`blackout { dates = ["2027-01-01..2029-12-31"] }`)},
}

var mishaps = []mishap{
	{"endless pause", byCheck, pausing()},
	{"nobody approves", byCheck, adding(approvalBlock)},
	{"every run is rejected", byCheck, func(y *brokenYear) {
		y.editSite("# more", approvalBlock)
		y.rejects = true
	}},
	{"a task fails", byCheck, editing(`run = "true"`, `run = "false"`)},
	{"the window is too short", byCheck, editing(`window = "10m"`, `window = "1s"`)},
	{"nobody answers a question", byCheck, editing("# first", `task "pause" "ask" { prompt = "Go on?" }`)},
	{"staging never runs", byCheck, adding("after {\n schedule = schedule.staging\n same_versions = false\n}")},
	{"the network is down", byCheck, func(y *brokenYear) { y.isolated = true }},
	{"the host keys have changed", byCheck, func(y *brokenYear) {
		for _, node := range y.nodes {
			y.editSite(labkit.HostKey(y.t, y.lab, node), labkit.HostKey(y.t, y.labs[1], "web1"))
		}
	}},
	{"the login is refused", byCheck, editing(`user = "root"`, `user = "former"`)},
	{"the board is damaged", byCheck, func(y *brokenYear) {
		const boards = "for f in /etc/pve/priv/pxrun-schedules.json /var/lib/pxrun/pxrun-schedules.json; do "
		y.shell("pve1", boards+`if test -e $f; then echo broken >$f; fi; done`)
		y.restore = func() { y.shell("pve1", boards+`rm -f $f; done`) }
	}},
	{"the state disk is full", byCheck, func(y *brokenYear) {
		y.replaceState(func(dir string) error { return os.WriteFile(dir, nil, 0o600) })
		y.restore = func() { y.replaceState(func(string) error { return nil }) }
	}},
	{"the state folder is lost", byNobody, func(y *brokenYear) { y.replaceState(func(string) error { return nil }) }},
	{"the schedule's process crashes", byCheck, func(y *brokenYear) { y.crashes = true }},
	{"the chat's secret is gone", byCheck, editing("CHAT_URL", "GONE")},
	{"the schedule is renamed", byNobody, editing(`"weekly"`, `"sunday"`)},
	{"a paused schedule is renamed", byCheck, func(y *brokenYear) {
		pausing()(y)
		y.editSite(`"weekly"`, `"sunday"`)
	}},
	{"the schedule is disabled", byMessage, adding("enabled = false")},
	{"the schedule is gone", byMessage, func(y *brokenYear) { y.editSite(scheduleBlocks.FindString(y.site), "") }},
	{"the schedule and its notify blocks are gone", byMessage, func(y *brokenYear) {
		y.editSite(scheduleBlocks.FindString(y.site), "")
		y.editSite(recipients, "")
	}},
	{"the site has a syntax error", byLoader, adding("{")},
	{"the schedule has a wrong year", byMessage, editing("* * SUN", "* * SUN 2026")},
	{"the timer is off", byMonitor, func(y *brokenYear) { y.stopped = true }},
}

var scheduleBlocks = regexp.MustCompile(`(?s)schedule "weekly".*`)

func (y *brokenYear) editSite(old, replacement string) {
	for _, c := range y.controllers {
		c.rewrite(old, replacement)
	}
}

func (y *brokenYear) replaceState(create func(dir string) error) {
	for _, c := range y.controllers {
		dir := filepath.Join(c.state, "schedules")
		require.NoError(y.t, os.RemoveAll(dir))
		require.NoError(y.t, create(dir))
	}
}
