package rolling_test

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// during runs the upgrade while something happens, and returns the mix with the first run's exit code.
func during(t *testing.T, w *world, what trouble) (*mix, int) {
	m := &mix{t: t, w: w, shape: w.shape, ctx: t.Context(), first: w.controller()}
	m.next = m.first
	what.begin(m, rand.New(rand.NewPCG(1, 2)))
	code := m.said("the first run", m.first)
	m.acts.Wait()
	return m, code
}

func (c *controller) report(t *testing.T) (page report.Page) {
	code, out := c.run("report", "--json")
	require.Zero(t, code, out)
	require.NoError(t, json.Unmarshal([]byte(out), &page))
	return page
}

func account(t *testing.T, page report.Page, guest string) report.PageGuest {
	for _, g := range page.Guests {
		if strings.HasPrefix(g.Guest, guest) {
			return g
		}
	}
	require.Fail(t, "no downtime of "+guest, "%+v", page.Guests)
	return report.PageGuest{}
}

func TestReportEndsADowntimeWhenTheGuestStartsWithItsNode(t *testing.T) {
	inWorld(t, three(withCeph, with(`guests={"100"="shutdown"}`), mayStop(100)), func(t *testing.T, w *world) {
		w.must("pve1", "qm set 100 --onboot 1")
		var away time.Duration
		m, code := during(t, w, when(func(m *mix) bool { return !isOn(100, "pve1")(m) }, func(m *mix) {
			began := time.Now()
			for !isOn(100, "pve1")(m) && w.lab.Clock().Sleep(m.ctx, 250*time.Millisecond) == nil {
				away = time.Since(began)
			}
		}))
		require.Equal(t, done, code, m.outputs)
		g := account(t, m.first.report(t), "vm 100")
		require.Equal(t, 1, g.Stops)
		require.InDelta(t, away.Seconds(), g.Stopped.Seconds(), 5)
	})
}

func TestReportHasTheMovesThatEndedAfterAKill(t *testing.T) {
	for name, moment := range map[string]func(*mix) bool{
		"HA moves a VM":      func(m *mix) bool { return m.requested("pve1") },
		"a container leaves": func(m *mix) bool { return len(m.w.lab.Guests().Where(102)) == 0 },
		"a container comes home": func(m *mix) bool {
			_, reboots := m.w.watch.turns("pve1")
			return reboots > 0 && len(m.w.lab.Guests().Where(102)) == 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three(), func(t *testing.T, w *world) {
				m, _ := during(t, w, when(moment, func(m *mix) { m.next = m.first.kill() }))
				require.NoError(t, w.lab.Clock().Sleep(t.Context(), settles))
				code, out := m.next.resume()
				require.Equal(t, done, code, out)
				page, routes := m.next.report(t), map[string]string{}
				for _, move := range page.Moves {
					routes[move.Guest] += " " + move.Why
				}
				const both = " drain return"
				require.Equal(t, map[string]string{"vm 100 (guest100)": both, "vm 101 (guest101)": both, "ct 102 (guest102)": both}, routes)
				require.Equal(t, 2, account(t, page, "ct 102").Restarts)
				require.Positive(t, timesOf(t, page)["pve1"]["migrations"])
			})
		})
	}
}

func TestNodeThatIsOutIsFinishedFirst(t *testing.T) {
	for name, s := range map[string]shape{"with HA": three(both), "without HA": three(both, noHA)} {
		for _, verb := range []string{"resume", "apply"} {
			t.Run(verb+" "+name, func(t *testing.T) {
				s := s
				s.args = []string{"soak=10s", "containers=restart_container"}
				inWorld(t, s, func(t *testing.T, w *world) {
					for _, node := range []string{"pve1", "pve2"} {
						_, err := w.lab.AddFault(lab.Fault{Kind: "apt-broken", Target: node, Value: "qemu-server"})
						require.NoError(t, err)
					}
					c := w.controller()
					code, out := c.upgrade("--arg", `canary_nodes=["pve1"]`)
					require.Equal(t, partly, code, out)
					require.NoError(t, w.lab.ClearFault(0))
					w.must("pve1", "dpkg --configure -a")
					if verb == "resume" {
						code, out = c.resume()
					} else {
						code, out = c.upgrade("--arg", `canary_nodes=["pve2"]`)
					}
					require.Equal(t, done, code, out)
					require.Contains(t, out, "> pve1 (1 of")
				})
			})
		}
	}
}
