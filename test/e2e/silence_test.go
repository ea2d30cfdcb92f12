//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// silence is one as Alertmanager lists it.
type silence struct {
	ID               string
	StartsAt, EndsAt time.Time
	Status           struct{ State string }
}

func (m monitor) activeSilences() (active []silence) {
	var all []silence
	require.NoError(m.host.t, json.Unmarshal([]byte(m.await("/api/v2/silences", "[")), &all))
	for _, s := range all {
		if s.Status.State == "active" {
			active = append(active, s)
		}
	}
	return active
}

func (m monitor) awaitSilences(what string, are func([]silence) bool) {
	for range tries(time.Minute) {
		if are(m.activeSilences()) {
			return
		}
	}
	require.FailNow(m.host.t, "it never happened", what)
}

const silencedTurn = `
variable "minutes" { default = "15" }
runbook "r" {
  rolling "each" {
    over = [host.muted]
    task "command" "work" { run = "until test -s /root/exit; do sleep 0.1; done; exit $(cat /root/exit)" }
  }
}
hook "r" "before_work" {
  task "lua" "silence" {
    script = "pxrun:alertmanager_silence"
    http   = true
    args   = { url = %q, minutes = var.minutes }
  }
}
`

func TestSilenceInAlertmanager(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, "muted")
	node, a := hosts[0], newAdmin(t, hosts...)
	alertmanager := startAlertmanager(node)
	startPrometheus(node,
		`{alert: Ours, expr: vector(1), labels: {instance: "muted:9100"}}`,
		`{alert: Neighbour, expr: vector(1), labels: {instance: "muted2:9100"}}`)
	a.site(hosts, fmt.Sprintf(silencedTurn, alertmanager.url))
	begin := func(minutes string) *process {
		node.write("/root/exit", "")
		p := a.start("apply", "site.hcl", "--auto-approve", "--var", "minutes="+minutes)
		alertmanager.awaitSilences("a silence", func(all []silence) bool { return len(all) == 1 })
		return p
	}
	kill := func(p *process) {
		require.NoError(t, p.Process.Kill())
		<-p.ended
	}

	for exit, code := range []int{0, 5} {
		turn := begin("15")
		alertmanager.await("/api/v2/alerts?active=false", "Ours")
		require.NotContains(t, alertmanager.await("/api/v2/alerts?silenced=false", "Neighbour"), "Ours")
		node.write("/root/exit", fmt.Sprint(exit))
		turn.end().exits(code)
		require.Empty(t, alertmanager.activeSilences())
	}

	kill(begin("15"))
	colleague := newAdmin(t, hosts...)
	colleague.site(hosts, fmt.Sprintf(silencedTurn, alertmanager.url))
	colleague.pxrun("release", "-i", "site.hcl").exits(0).says("remove the silence")
	a.pxrun("release", "muted").exits(0)
	require.Empty(t, alertmanager.activeSilences())

	turn := begin("0.1")
	alertmanager.awaitSilences("a renewal past its first end", func(all []silence) bool {
		return len(all) == 1 && all[0].EndsAt.Sub(all[0].StartsAt) > 12*time.Second
	})
	kill(turn)
	alertmanager.awaitSilences("its expiry", func(all []silence) bool { return len(all) == 0 })
	a.pxrun("release", "muted").exits(0)
}
