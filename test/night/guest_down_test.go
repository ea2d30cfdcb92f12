package night_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// recordGuest leaves the record of an earlier run, with one VM.
func (n *night) recordGuest(node string, id int, more string) {
	const record = `{"format":1,"written":%[1]d,"guests":{"%[2]d":{"kind":"vm","node":%[3]q,"found":%[1]d,"counted":true%[4]s}}}`
	text := fmt.Sprintf(record, time.Now().Unix(), id, node, more)
	require.Zero(n.t, n.shell(n.t.Context(), node, "echo '"+text+"' >"+asfound.File))
}

func TestNothingReportsASuccessWhileAGuestIsDown(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes("libc")
		n.site += "secret \"ping\" { env = \"PING_URL\" }\n"
		n.schedule("often", "visit", "*/5 * * * *", "ping = secret.ping")
		ann := n.server("ann")
		n.recordGuest("pve1", 101, "")
		n.fault(lab.Fault{Kind: "guest-crash", Target: "pve1", Value: "101"})
		n.ends("often", "changed")
		n.received("monitor", "^start", "^failure\nvm 101")
		code, out := ann.run("status", "--prometheus")
		require.Equal(t, engine.ExitFailed, code, out)
		require.Contains(t, out, `problem="guest_down:vm101",severity="critical",accepted="false"`)
		require.Contains(t, ann.must("status", "--prometheus", "--accept", "guest_down:vm101"), `problem="guest_down:vm101",severity="critical",accepted="true"`)
		ann.must("apply", "health_check", "--auto-approve")

		require.Zero(t, n.shell(t.Context(), "pve1", "qm start 101"))
		n.ends("often", "changed", "changed")
		n.received("monitor", "^start", "^success")
		ann.must("status")
	})
}

func TestStatusKeepsAnUnknownCauseThatHasFailedARun(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		ann := n.laptop("ann")
		require.Zero(t, n.shell(t.Context(), "pve1", "qm create 300"))
		n.recordGuest("pve1", 300, `,"reported":true`)
		code, out := ann.run("status", "--json")
		require.Equal(t, engine.ExitFailed, code, out)
		require.Contains(t, out, "guest_down:vm300")
	})
}

func TestAfterWaitsWhileAGuestOfStagingIsDown(t *testing.T) {
	at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
		n.stagingAndProduction()
		n.ends("prod", "skipped")
		require.Zero(t, n.shell(t.Context(), "staging1", "qm create 300"))
		n.recordGuest("staging1", 300, `,"reported":true`)
		require.Contains(t, n.ends("prod", "skipped", "skipped").Reason, "vm 300")
	})
}
