package rolling_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/require"
)

// notified runs a command line, and returns the messages that it sent, by address.
func (c *controller) notified(args ...string) (int, map[string][]string) {
	var mu sync.Mutex
	var out bytes.Buffer
	sent := map[string][]string{}
	code := judged.Main(c.w.t, append(args, "--state-dir", c.state), cli.Streams{
		Modules: builtIn, Out: &out, Err: &out, Now: c.now, Dial: c.Dial, Environ: []string{"PAGER_URL=to://pager", "CHAT_URL=to://chat"},
		Signals: func(chan<- os.Signal) func() { return func() {} },
		Send: func(_ context.Context, url secret.String, subject, body string) error {
			mu.Lock()
			defer mu.Unlock()
			sent[url.Reveal()] = append(sent[url.Reveal()], subject+"\n"+body)
			return nil
		},
	}, c.w.lab)
	c.Processes.Wait()
	c.w.t.Log(out.String(), "\nsent:", sent)
	return code, sent
}

// notifying plays the firings of a scheduled upgrade. next waits for one, and returns the messages of each notify block.
func notifying(t *testing.T, reboot string, play func(t *testing.T, c *controller, next func() map[string][]string)) {
	t.Helper()
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, three(func(s *shape) {
			s.more = fmt.Sprintf(`
secret "pager" { env = "PAGER_URL" }
secret "chat" { env = "CHAT_URL" }
notify "pager" { url = secret.pager }
notify "chat" {
  url = secret.chat
  on  = ["started", "changed"]
}
schedule "night" {
  runbook   = runbook.rolling_upgrade
  cron      = "30 * * * *"
  timezone  = "UTC"
  window    = "50m"
  arguments = { reboot = %q, containers = "restart_container", return_within = "8m" }
}`, reboot)
		}), 1)
		w.watch.end() // other tests watch the cluster
		c, due := w.controller(), time.Now().Truncate(time.Hour).Add(30*time.Minute)
		play(t, c, func() map[string][]string {
			require.NoError(t, w.lab.Clock().Sleep(t.Context(), time.Until(due)))
			due = due.Add(time.Hour)
			_, sent := c.notified("schedule", "work", "night", "-i", w.path("site.hcl"))
			return sent
		})
	})
}

func TestScenarioMessagesOfGoodNights(t *testing.T) {
	notifying(t, "auto", func(t *testing.T, c *controller, next func() map[string][]string) {
		sent := next()
		require.Empty(t, sent["to://pager"])
		require.Len(t, sent["to://chat"], 2)

		c.w.must("pve2", "touch -d @0 /var/lib/apt/lists")
		require.Empty(t, next())
		_, out := c.run("runs", "show")
		require.Contains(t, out, "pve2: refresh the package lists")
		require.NotContains(t, out, "enable maintenance mode")
	})
}

func TestScenarioMessagesOfAKeptFileAndADueReboot(t *testing.T) {
	notifying(t, "never", func(t *testing.T, c *controller, next func() map[string][]string) {
		(&mix{t: t, w: c.w, ctx: t.Context()}).fault(lab.Fault{Kind: "conffile", Target: "pve1"})
		paged := next()["to://pager"]
		require.Len(t, paged, 1)
		require.Contains(t, paged[0], "needs attention: reboot pve1; review kept configuration files\n")
		require.Contains(t, paged[0], "diff /etc/vzdump.conf /etc/vzdump.conf.dpkg-dist")

		sent := next()
		require.Empty(t, sent["to://chat"])
		require.Len(t, sent["to://pager"], 1)
		require.Contains(t, sent["to://pager"][0], "needs attention: reboot pve1\n")
	})
}

func TestScenarioMessagesOfANodeThatReturnsTooLate(t *testing.T) {
	notifying(t, "auto", func(t *testing.T, c *controller, next func() map[string][]string) {
		(&mix{t: t, w: c.w, ctx: t.Context()}).fault(lab.Fault{Kind: "slow", Value: "10m", Phase: "boot:start", Target: "pve1"})
		paged := next()["to://pager"]
		require.Len(t, paged, 1)
		require.Regexp(t, `at pve1: node down: pve1(?s:.*)pxrun resume \w+ -i \S+site.hcl\n`, paged[0])

		// A colleague types the suggested command on a machine that has never seen the run.
		require.NoError(t, c.w.lab.Clock().Sleep(t.Context(), 10*time.Minute))
		command := admin.FirstAdvice(t, paged[0]).Command
		code, sent := c.w.controller().notified(append(command, "--auto-approve")...)
		require.Equal(t, done, code)
		require.Empty(t, sent["to://pager"])
		require.Regexp(t, "(?s)works again.*Started by schedule night .*, resumed by ", sent["to://chat"])
	})
}
