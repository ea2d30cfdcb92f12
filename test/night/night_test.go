package night_test

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const (
	zone = "Europe/Berlin"
	// sunday is shortly before the firing of most tests.
	sunday = "2027-01-10 01:59"
)

// night is a site with its labs, its controllers and the people who get their messages.
type night struct {
	t           *testing.T
	site        string
	files       map[string]string // beside the site
	release     string            // of new clusters; "" for 9.1.8
	hosts       []string
	labs        []*lab.Lab
	controllers []*controller
	machines    []*computer
	container   bool                                                          // the first node of new clusters also runs ct 200
	prepare     func(hosts []lab.HostSpec, formed *lab.Formed) []lab.HostSpec // edits new clusters; may be nil
	log         testkit.Transcript

	mu    sync.Mutex
	inbox map[string][]string // by notify block
}

// at runs a test in simulated time.
func at(t *testing.T, start string, test func(t *testing.T, n *night)) {
	t.Helper()
	t.Parallel()
	simulate(t, start, test)
}

func simulate(t *testing.T, start string, test func(t *testing.T, n *night)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := &night{t: t, site: recipients, inbox: map[string][]string{}}
		defer n.close()
		n.skipTo(start)
		test(t, n)
	})
}

func (n *night) close() {
	synctest.Wait()
	for _, c := range n.controllers {
		c.stop()
	}
	for _, l := range n.labs {
		admin.Excuse(l) // Closing stops the guests under the commands that still run.
		l.Close()
	}
	for _, c := range n.controllers {
		c.Processes.Wait()
	}
	if n.t.Failed() {
		n.t.Logf("%s\nmessages: %q", &n.log, n.inbox)
	}
}

// skipTo lets time pass without ticks, until just before the tick of a minute.
func (n *night) skipTo(when string) {
	loc, err := time.LoadLocation(zone)
	require.NoError(n.t, err)
	to, err := time.ParseInLocation("2006-01-02 15:04", when, loc)
	require.NoError(n.t, err)
	<-time.After(time.Until(to) - time.Second)
}

// step lets a second pass. At a full minute all timers fire at once.
func (n *night) step() {
	<-time.After(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	for _, m := range n.machines {
		m.power()
	}
	if time.Now().Second() == 0 {
		for _, c := range n.controllers {
			if c.timer {
				c.must(append([]string{"schedule", "tick"}, c.flags...)...)
			}
		}
	}
	synctest.Wait()
}

func (n *night) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		n.step()
	}
}

// until lets time pass until something is true, and returns how long that took.
func (n *night) until(is func() bool) time.Duration {
	n.t.Helper()
	began := time.Now()
	for !is() {
		require.Less(n.t, time.Since(began), 30*time.Minute, "it does not happen")
		n.step()
	}
	return time.Since(began)
}

func (n *night) labOf(host string) *lab.Lab {
	return n.labs[slices.IndexFunc(n.labs, func(l *lab.Lab) bool { return l.Machine(host) != nil })]
}

func (n *night) fault(f lab.Fault) {
	_, err := n.labs[0].AddFault(f)
	require.NoError(n.t, err)
}

// file is the content of a host's file; "" if there is none.
func (n *night) file(host, name string) string {
	text, _ := n.labOf(host).Machine(host).FS.ReadFile(name)
	return string(text)
}

// visits shows what the runbook visit has done on each host: "(),(," is in the middle of the second of three.
func (n *night) visits() string {
	var all []string
	for _, host := range n.hosts {
		all = append(all, n.file(host, "/root/visits"))
	}
	return strings.Join(all, ",")
}

func (n *night) untilVisits(want string) {
	n.t.Helper()
	n.until(func() bool { return n.visits() == want })
}

// entry reads the state of a schedule from the hosts' files, which is cheap enough for every step.
func (n *night) entry(name string) schedule.Entry {
	for _, host := range slices.Backward(n.hosts) {
		var b schedule.Board
		text := n.file(host, "/etc/pve/priv/pxrun-schedules.json") + n.file(host, "/var/lib/pxrun/pxrun-schedules.json")
		if json.Unmarshal([]byte(text), &b) == nil && b.Schedules[name] != nil {
			return *b.Schedules[name]
		}
	}
	return schedule.Entry{}
}

// ends waits until a schedule has as many outcomes as there are statuses, and for one more tick. It returns the last outcome.
func (n *night) ends(name string, statuses ...string) schedule.Outcome {
	n.t.Helper()
	n.until(func() bool { return len(n.entry(name).History) >= len(statuses) })
	n.pass(time.Minute)
	history := n.entry(name).History
	var got []string
	for _, o := range history {
		got = append(got, string(o.Status))
	}
	require.Equal(n.t, statuses, got)
	return history[len(history)-1]
}

// runner is the controller that works on the schedule nightly.
func (n *night) runner() *controller {
	claim := n.entry("nightly").Claim
	require.NotNil(n.t, claim)
	return n.controllers[slices.IndexFunc(n.controllers, func(c *controller) bool { return c.timer && strings.HasPrefix(claim.Controller, c.user+"@") })]
}

// received checks the new messages of a notify block: one for each pattern.
func (n *night) received(block string, patterns ...string) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	require.Len(n.t, n.inbox[block], len(patterns), block)
	for i, pattern := range patterns {
		require.Regexp(n.t, pattern, n.inbox[block][i])
	}
	delete(n.inbox, block)
}
