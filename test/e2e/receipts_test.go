//go:build e2e

package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAResumeAsksTheHostAboutALostCommand(t *testing.T) {
	t.Parallel()
	const work = "echo begun >>/run/log; touch /run/begun; until [ -e /run/go ]; do echo out; sleep 0.1; done; touch /run/ended"
	for language, start := range map[string]func(a *admin, h *host, timeout string) *process{
		"HCL": func(a *admin, h *host, timeout string) *process {
			a.site([]*host{h}, fmt.Sprintf(`runbook "r" {
  hosts = [host.app]
  task "command" "work" {
    run     = %q
    timeout = %q
  }
  task "command" "last" { run = "echo last >>/run/log" }
}`, work, timeout))
			return a.start("apply", "r", "-i", "site.hcl", "--auto-approve")
		},
		"Lua": func(a *admin, h *host, timeout string) *process {
			a.site([]*host{h}, "")
			a.write("s.lua", fmt.Sprintf(`host("app"):run(%q, {timeout = %q})
host("app"):run("echo last >>/run/log")`, work, timeout))
			return a.start("run", "s.lua", "-i", "site.hcl", "--auto-approve")
		},
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			h := newHost(t, hostSpec{name: "app"})
			a := newAdmin(t, h)
			loseConnection := func(timeout string) {
				h.sh("rm -f /run/log /run/begun /run/go /run/ended")
				p := start(a, h, timeout)
				h.awaitFile("/run/begun")
				h.cutSessions()
				p.end().says("connection lost")
			}

			loseConnection("1h")
			h.write("/run/go", "")
			h.awaitFile("/run/ended")
			a.pxrun("resume", "--auto-approve").exits(0)
			require.Equal(t, "begun\nlast\n", h.read("/run/log"), "it had finished")

			loseConnection("1h")
			p := a.start("resume", "--auto-approve")
			p.await("still running")
			h.write("/run/go", "")
			p.end().exits(0)
			require.Equal(t, "begun\nlast\n", h.read("/run/log"), "it has finished meanwhile")

			loseConnection("10s")
			a.pxrun("resume", "--auto-approve", "--json").exits(6).says("still_running")
			a.pxrun("resume", "--auto-approve", "--on-doubt=continue").exits(0)
			require.Equal(t, "begun\nlast\n", h.read("/run/log"), "it has not finished in time")
			h.write("/run/go", "")
		})
	}
}
