package night_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestScenarioCutAnywhereInTheWaves is TestScenarioCutAnywhereSameResult for four clusters. Another controller goes on
// with a schedule, or somebody types the command again on another machine.
func TestScenarioCutAnywhereInTheWaves(t *testing.T) {
	t.Parallel()
	began := time.Now()
	for name, byHand := range map[string]bool{"schedule": false, "typed": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var want result
			var events []string
			simulate(t, sunday, func(_ *testing.T, n *night) { want, events = n.playWaves(byHand, cut{}) })
			require.Equal(t, []string{
				"first out", "first back", "soaked", "second out", "second back", "second out", "second back",
				"third out", "third back",
			}, want.Course)
			for _, c := range drawCuts(events) {
				if c.after == 0 { // nobody is asked here, so take the end of the first run that is no plan
					began := slices.Index(events, "change_done")
					c.after = began + slices.Index(events[began:], "run_done") + 1
				}
				t.Run(c.String(), func(t *testing.T) {
					if *forFlag > 0 && time.Since(began) > *forFlag {
						t.SkipNow()
					}
					simulate(t, sunday, func(t *testing.T, n *night) {
						got, _ := n.playWaves(byHand, c)
						require.Equal(t, want, got, "cut after %s, seed %d", events[c.after-1], *seedFlag)
					})
				})
			}
		})
	}
}

// playWaves plays one round. Each run reboots its node, so a second run on a cluster would show.
func (n *night) playWaves(byHand bool, c cut) (result, []string) {
	n.fleet("kernel")
	command := []string{"apply", "rolling_upgrade", "--cluster", "*", "--arg", "reboot=always", "--auto-approve"}
	if !byHand {
		n.schedule("weekly", "rolling_upgrade", "0 2 * * SUN", `clusters = "*"`, `later_waves = "*/10 * * * *"`,
			`window = "1h"`, `arguments = { reboot = "always" }`)
	}
	ann, bob := n.laptop("ann"), n.laptop("bob")
	var seen cutter
	ann.flags, ann.onLine = []string{"--json"}, seen.after(c, ann)
	exit := make(chan int, 2)
	if byHand {
		ann.Processes.Go(func() { ann.run(append(slices.Clone(command), "--json")...) })
	} else {
		ann.startTimer()
		bob.must("schedule", "tick")
	}
	w := &waveWitness{n: n, out: map[string]bool{}, rebooted: map[string]bool{}}
	for end, second := time.Now().Add(3*time.Hour), false; !w.over() || (byHand && second && len(exit) == 0); w.look() {
		require.True(n.t, time.Now().Before(end), "the waves do not end: %v", w.course)
		n.step()
		if cutAt := seen.at(); !cutAt.IsZero() && !second && time.Since(cutAt) >= 30*time.Second {
			ann.stop()
			second = true
			if c.publish {
				n.publish("pve-manager=9.1.10")
			}
			bob.timer = !byHand
			if byHand {
				bob.Processes.Go(func() { exit <- bob.insist(command) })
			}
		}
	}
	for range 12 * 60 { // nothing more may follow
		n.step()
		w.look()
	}
	if len(exit) > 0 {
		require.Zero(n.t, <-exit)
	}
	return result{Course: w.course, Versions: n.versions()}, seen.events
}

// insist types a command once more if the only node of a cluster was just rebooting.
func (c *controller) insist(command []string) int {
	code, out := c.run(command...)
	if code != 0 && strings.Contains(out, "skipped: cannot reach") {
		<-time.After(5 * time.Minute)
		code, _ = c.run(command...)
	}
	return code
}

// waveWitness notes when nodes leave and return, by their waves. A drain that an interrupt has taken back before the
// reboot does not count.
type waveWitness struct {
	n             *night
	course        []string
	out, rebooted map[string]bool
	back          time.Time
}

func (w *waveWitness) over() bool { return slices.Contains(w.course, "third back") }

func (w *waveWitness) look() {
	for i, host := range w.n.hosts {
		wave := strings.Fields("first second second third")[i]
		w.rebooted[host] = w.rebooted[host] || !w.n.labOf(host).Machine(host).Up()
		switch out := w.n.drained(host); {
		case out == w.out[host]:
		case out:
			if len(w.course) == 2 && time.Since(w.back) >= cutSoak {
				w.course = append(w.course, "soaked")
			}
			w.out[host], w.course = true, append(w.course, wave+" out")
		case !w.rebooted[host]:
			w.out[host], w.course = false, w.course[:len(w.course)-1]
		default:
			w.rebooted[host] = false
			w.out[host], w.back, w.course = false, time.Now(), append(w.course, wave+" back")
		}
	}
}
