package night_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const prompting = `runbook "a" {
  hosts = [host.web1]
  task "command" "first" { run = "echo -n 1 >>/root/a" }
  task "pause" "ask" { prompt = "In sync?" }
  task "command" "second" { run = "echo -n 2 >>/root/a" }
}
`

func (n *night) awaitPrompt() {
	n.t.Helper()
	n.until(func() bool { return len(n.subjects("pager")) > 0 })
	n.received("pager", `is waiting: In sync\?(?s:.*)So far: 1 change\.(?s:.*)web1: .*echo -n 1`)
}

func TestThePromptOfAScheduledRunWaitsForAPerson(t *testing.T) {
	for name, tt := range map[string]struct {
		answer        string
		takeover      bool
		status, marks string
	}{
		"approved":         {"approve", false, "changed", "12,"},
		"by its schedule":  {"approve nightly", false, "changed", "12,"},
		"after a takeover": {"approve", true, "changed", "12,"},
		"rejected":         {"approve --reject", false, "failed", "1,"},
		"the window ends":  {"runs", false, "failed", "1,"},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.plainHosts()
				n.site += prompting
				n.nightly("a", `window = "10m"`)
				ann := n.server("ann")
				n.awaitPrompt()
				if tt.takeover {
					ann.kill()
					n.server("bob")
					n.pass(6 * time.Minute)
					n.received("pager")
				}
				require.Equal(t, "1,", n.marks())
				require.Contains(t, n.laptop("dee").must(strings.Fields(tt.answer)...), "In sync?")
				n.ends("nightly", tt.status)
				require.Equal(t, tt.marks, n.marks())
			})
		})
	}
}

func TestApproveDoesNotChooseBetweenARunAndASchedule(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.site += prompting
		n.nightly("a", `window = "10m"`)
		n.schedule("later", "visit", "5 12 * * *", askEarly)
		n.server("ann")
		n.awaitPrompt()
		n.until(func() bool { return n.entry("later").Question != nil })
		dee := n.laptop("dee")
		code, out := dee.run("approve")
		require.Equal(t, 3, code, out)
		require.Regexp(t, `(?s)later.*In sync`, out)
		dee.must("approve", "nightly")
		n.ends("nightly", "changed")
		require.False(t, n.entry("later").Question.Yes)
		dee.must("approve")
		require.True(t, n.entry("later").Question.Yes)
	})
}

func TestAnApprovalRequestReachesSomebodyOrIsMissed(t *testing.T) {
	for on, status := range map[string]string{"failed": "skipped", "missed": "missed"} {
		t.Run(on, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.site = strings.Replace(n.site, "{ url = secret.pager }", fmt.Sprintf("{\n url = secret.pager\n on = [%q]\n}", on), 1)
				n.plainHosts()
				n.nightly("visit", `window = "2m"`, "approval {}")
				warned := strings.Contains(n.server("ann").must("validate"), "No recipient")
				require.Equal(t, status == "missed", warned)
				n.ends("nightly", status)
				require.Len(t, n.subjects("pager"), 1)
			})
		})
	}
}

func TestARefusedResumeSendsNoMessage(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.site = strings.Replace(n.site, `"takeover"`, `"started"`, 1)
		n.plainHosts()
		n.site += `runbook "a" {
  hosts = [host.web1]
  task "command" "v" {
    run       = "cat /root/v || true"
    read_only = true
  }
  task "command" "use" { run = "test -e /root/v && echo ${trimspace(task.v.stdout)}" }
}
`
		ann := n.laptop("ann")
		ann.run("apply", "a", "--auto-approve")
		n.received("chat", "started")
		n.received("pager", "failed")
		ann.ask("web1", "echo 2 >/root/v")
		code, out := ann.run("resume", "--auto-approve")
		require.Equal(t, 6, code, out)
		n.received("chat")
		n.received("pager")
		ann.must("resume", "--auto-approve", "--on-doubt=continue")
		n.received("chat", "started")
	})
}

// forgetSources makes the record of a run like that of an early release, whose takeover is not refused after an edit.
func (c *controller) forgetSources(run string) {
	file := filepath.Join(c.state, "runs", run, "meta.json")
	data, err := os.ReadFile(file)
	require.NoError(c.n.t, err)
	var meta map[string]json.RawMessage
	require.NoError(c.n.t, json.Unmarshal(data, &meta))
	delete(meta, "sources")
	data, err = json.Marshal(meta)
	require.NoError(c.n.t, err)
	require.NoError(c.n.t, os.WriteFile(file, data, 0o600))
}

func TestATakeoverReportsADoubtOnce(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "1h"`)
		ann := n.server("ann")
		n.untilVisits("(),(")
		run := n.entry("nightly").Claim.Run
		ann = ann.kill()
		ann.forgetSources(run)
		require.NoError(t, os.WriteFile(ann.site, []byte(strings.Replace(n.site, "')'", "']'", 1)), 0o600))
		ann.startTimer()
		require.Equal(t, 1, n.ends("nightly", "interrupted").Takeovers)
		n.pass(15 * time.Minute)
		n.received("pager", "a person must choose.*pxrun resume "+run)
		require.Equal(t, "(),(", n.visits())
		ann.must("resume", run, "--auto-approve", "--on-doubt=continue")
		require.Regexp(t, `^\(\),\(+]$`, n.visits())
	})
}

func TestAPromptAndTheApprovalOfAParallelHostComeOneAtATime(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.marking("a", `max_unavailable = 2
    pause = "before_node"
    task "pause" "ask" { prompt = "In sync?" }`)
		n.nightly("a", `window = "1h"`)
		ann := n.server("ann")
		for range 4 {
			n.pass(2 * time.Minute)
			n.received("pager", "is waiting")
			ann.must("approve")
		}
		n.ends("nightly", "changed")
		require.Equal(t, "a,a", n.marks())
	})
}
