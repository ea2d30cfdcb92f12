package night_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

// brokenYear is a year of weekly package upgrades in which the set-up breaks. The lab's package versions judge each week.
type brokenYear struct {
	*year
	damage
	nodes []string
	week  int
}

// damage is what a mishap does outside the site file.
type damage struct {
	rejects, isolated, crashes, stopped bool
	restore                             func()
}

// weekResult is what people can observe of a week.
type weekResult struct {
	upgraded, pingedSuccess bool
	pager                   []string
}

const smallUpgrade = `
secret "ping" { env = "PING_URL" }
runbook "up" {
  cluster = cluster.pve
  # first
  task "command" "prepare" { run = "true" }
  task "upgrade" "all" {}
}
`

var scheduleProblem = regexp.MustCompile(`schedule:(weekly|sunday)[^:]`)

// Each seed plays every mishap, in its own order. With -years it also draws the number of nodes and timers.
func TestScenarioBrokenYear(t *testing.T) {
	playBrokenYears(t, func(y *brokenYear) {
		all := slices.Concat(mishaps, declaredStops)
		for _, i := range y.random.Perm(len(all)) {
			y.playMishap(all[i])
		}
	})
}

func TestScenarioHealthyYearIsQuiet(t *testing.T) {
	playBrokenYears(t, func(y *brokenYear) {
		weeks := 20
		if *yearsFlag > 0 {
			weeks = 52
		}
		for y.week < weeks {
			if y.random.IntN(6) == 0 {
				y.playMishap(declaredStops[y.random.IntN(len(declaredStops))])
			}
			require.Equal(y.t, weekResult{upgraded: true, pingedSuccess: true}, y.playSunday())
		}
	})
}

func playBrokenYears(t *testing.T, play func(y *brokenYear)) {
	for i := range max(*yearsFlag, 1) {
		seed := *seedFlag + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			at(t, "2027-01-04 12:00", func(t *testing.T, n *night) {
				y := &brokenYear{year: newYear(seed, map[string]int{}, nil)}
				y.night = n
				defer y.closeDiary()
				y.setUp()
				require.True(t, y.playSunday().upgraded)
				play(y)
			})
		})
	}
}

func (y *brokenYear) setUp() {
	nodes, timers := 1, 1
	if *yearsFlag > 0 {
		nodes, timers = pickOne(y.year, 1, 3), pickOne(y.year, 1, 2)
	}
	y.cluster("pve", nodes)
	y.lab = y.labs[0]
	y.nodes = slices.Clone(y.hosts)
	y.plainHosts()
	y.site += smallUpgrade
	y.schedule("weekly", "up", "0 2 * * SUN", `window = "10m"`, "ping = secret.ping", "# more")
	y.schedule("staging", "up", "0 2 * * WED", "enabled = false")
	for _, user := range []string{"ann", "bob"}[:timers] {
		c := y.laptop(user)
		c.adapt = func(s *cli.Streams) {
			s.Spawn = func(args []string, log string) (func() error, error) {
				if y.crashes && slices.Contains(args, "weekly") {
					return func() error { return nil }, nil
				}
				wait, err := c.spawn(args, log)
				wait = sync.OnceValue(wait)
				y.processes.Go(func() { _ = wait() })
				return wait, err
			}
		}
		y.timer = c
	}
	y.count("nodes and timers", len(y.nodes), len(y.controllers))
}

// playMishap breaks the set-up for two or three due runs, and repairs it.
func (y *brokenYear) playMishap(m mishap) {
	y.count(m.name)
	m.cause(y)
	var messages []string
	lost := 0
	for range pickOne(y.year, 2, 2, 3) {
		week := y.playSunday()
		messages = append(messages, week.pager...)
		if !week.upgraded {
			lost++
		}
		alarms := lists.Filter(week.pager, scheduleProblem.MatchString)
		switch {
		case m.heard == byNobody:
			require.Empty(y.t, week.pager, m.name)
			require.True(y.t, week.pingedSuccess, m.name)
		case lost < 2:
			require.Empty(y.t, alarms, m.name)
		default:
			require.False(y.t, week.pingedSuccess, m.name)
			y.requireHeard(m, alarms, messages)
		}
	}
	y.changeSite(y.site, y.controllers...)
	if y.restore != nil {
		y.restore()
	}
	y.damage = damage{}
	week := y.playSunday()
	require.True(y.t, week.upgraded && week.pingedSuccess, "after the repair of: %s", m.name)
	if m.heard != byMonitor && m.heard != byLoader { // these timers could not check earlier
		require.Empty(y.t, lists.Filter(week.pager, scheduleProblem.MatchString), "after the repair of: %s", m.name)
	}
	require.NotRegexp(y.t, scheduleProblem, y.timer.must("schedule", "list"), m.name)
}

func (y *brokenYear) requireHeard(m mishap, alarms, messages []string) {
	if m.heard == byMessage || m.heard == byLoader {
		require.NotEmpty(y.t, messages, m.name)
		return
	}
	_, status := y.timer.run("status", "--json")
	require.Regexp(y.t, scheduleProblem, status, m.name)
	if m.heard == byCheck {
		require.NotEmpty(y.t, alarms, m.name)
		require.LessOrEqual(y.t, len(alarms), len(y.controllers), m.name) // without the board, each timer reports
	}
}

// playSunday publishes an update, and ticks on Saturday, at the due time, and around the end of the window.
func (y *brokenYear) playSunday() (result weekResult) {
	y.week++
	y.log = testkit.Transcript{}
	version := fmt.Sprintf("9.1.%d", 100+y.week)
	require.NoError(y.t, y.lab.AddUpdates(nil, "pve-manager="+version))
	y.idleUntil(y.week, -1, "18:00")
	y.tickAll()
	if y.rejects {
		y.timer.must("schedule", "approve", "weekly", "--reject")
	}
	y.idleUntil(y.week, 0, "02:00")
	due := time.Now()
	y.tickAll()
	for _, after := range []time.Duration{10 * time.Minute, 15 * time.Minute} {
		y.lab.SetSpeed(1e-4)
		<-time.After(time.Until(due.Add(after)))
		y.lab.SetSpeed(1)
		y.tickAll()
	}
	result.upgraded = len(y.having(version)) == len(y.nodes)
	y.mu.Lock()
	defer y.mu.Unlock()
	result.pager = y.inbox["pager"]
	result.pingedSuccess = slices.ContainsFunc(y.inbox["monitor"], func(ping string) bool { return strings.HasPrefix(ping, "success") })
	clear(y.inbox)
	y.count("week", fmt.Sprintf("upgraded=%t ping=%t %.330q", result.upgraded, result.pingedSuccess, result.pager))
	return result
}

func (y *brokenYear) tickAll() {
	if y.stopped {
		return
	}
	for _, c := range y.controllers {
		c.Cut("") // also frees the buffers of the closed connections
		if !y.isolated {
			c.Reconnect()
		}
		c.run("schedule", "tick")
	}
	y.processes.Wait()
}
