package rolling_test

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// inbox keeps the first notification, with the lab's time.
type inbox struct {
	w    *world
	mu   sync.Mutex
	text string
	at   time.Duration
}

func (w *world) addPager() *inbox {
	site, err := os.ReadFile(w.path("site.hcl"))
	require.NoError(w.t, err)
	w.write("pager", "to://pager")
	w.write("site.hcl", fmt.Sprintf("%s\nsecret \"pager\" { file = %q }\nnotify \"pager\" { url = secret.pager }\n", site, w.path("pager")))
	return &inbox{w: w}
}

func (b *inbox) send(_ context.Context, _ secret.String, subject, body string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.text == "" {
		b.text, b.at = subject+"\n"+body, b.w.lab.Clock().Elapsed()
	}
	return nil
}

func (b *inbox) first() (string, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text, b.at
}

func TestScenarioAFaultEndsTheSoakOfANode(t *testing.T) {
	for name, c := range map[string]struct {
		fault   lab.Fault
		says    string
		resumed bool
	}{
		"an oops after a takeover": {lab.Fault{Kind: "kernel-oops"}, "pve1: the kernel", true},
		"a silent node":            {lab.Fault{Kind: "power-off"}, "pve1: the node is not responding", false},
		"a dead API":               {lab.Fault{Kind: "fail", Match: "^pvesh ", Every: true}, "function:pve1:api", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := bare("")
			s.current, s.args = 1, []string{"soak=20m", `canary_nodes=["pve1"]`}
			inWorld(t, s, func(t *testing.T, w *world) {
				pages, ann := w.addPager(), w.controller()
				ann.send = pages.send
				ended := ann.start(upgradeWords(w)...)
				w.until(w.has("pve1", "/var/log/dpkg.log"))
				w.until(func() bool { return !w.has("pve1", "/var/lib/pxrun/rolling.json")() })
				w.pass(time.Minute)
				if c.resumed {
					ann.kill()
					w.pass(3 * time.Minute)
					pages, ann = &inbox{w: w}, w.controller()
					ann.send = pages.send
					ended = ann.start("resume")
					w.pass(time.Minute)
				}
				began := time.Now()
				c.fault.Target = "pve1"
				(&mix{t: t, w: w}).fault(c.fault)
				w.pass(2 * time.Minute)
				text, _ := pages.first()
				require.Contains(t, text, c.says)
				code, out := ended()
				require.NotEqual(t, done, code)
				require.Less(t, time.Since(began), 10*time.Minute)
				require.False(t, w.has("pve2", "/var/log/dpkg.log")())
				if c.resumed {
					ann.expect(done, "resume", "--auto-approve", "--accept", regexp.MustCompile(`--accept (\S+)`).FindStringSubmatch(out)[1])
					require.Greater(t, time.Since(began), 14*time.Minute, "the rest of the soak is served")
				}
			})
		})
	}
}

func TestScenarioANodeThatDiesInAParallelUpgradeStopsTheNext(t *testing.T) {
	s := bare("")
	s.nodes, s.out, s.args = 5, 2, []string{"soak=10s", "max_unavailable=2", "on_node_failure=skip"}
	inWorld(t, s, func(t *testing.T, w *world) {
		begun := func() []string {
			return lists.Filter(s.names(), func(node string) bool { return w.has(node, "/var/log/dpkg.log")() })
		}
		ended := w.controller().start(upgradeWords(w)...)
		w.until(func() bool { return len(begun()) == 3 })
		installing := lists.First(begun(), func(node string) bool { return w.has(node, "/var/lib/pxrun/rolling.json")() })
		(&mix{t: t, w: w}).fault(lab.Fault{Kind: "power-off", Target: installing})
		code, out := ended()
		require.NotEqual(t, done, code)
		require.NotContains(t, out, "(4 of 5)")
	})
}

func TestScenarioTheLastNodeHasASoak(t *testing.T) {
	for _, killed := range []bool{false, true} {
		t.Run(fmt.Sprint("killed=", killed), func(t *testing.T) {
			s := bare("")
			s.current, s.args = 2, []string{"soak=20m"}
			inWorld(t, s, func(t *testing.T, w *world) {
				const last = "pve1"
				ann := w.controller()
				ended := ann.start(upgradeWords(w)...)
				w.until(w.has(last, "/var/log/dpkg.log"))
				w.until(func() bool { return !w.has(last, "/var/lib/pxrun/rolling.json")() })
				w.pass(time.Minute)
				if killed {
					ann.kill()
					w.pass(3 * time.Minute)
					ended = w.controller().start("resume", "--auto-approve")
				}
				w.pass(5 * time.Minute)
				(&mix{t: t, w: w}).fault(lab.Fault{Kind: "kernel-oops", Target: last})
				code, out := ended()
				require.NotEqual(t, done, code, out)
				require.Contains(t, out, "kernel:"+last)
			})
		})
	}
}
