package night_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// failing adds a runbook of that name, which changes web1 and then fails.
func (n *night) failing() {
	n.site += "runbook \"failing\" {\n task \"command\" \"try\" {\n hosts = host.web1\n run = \"echo -n x >>/root/visits; sleep 5; test -e /root/mended\"\n}\n}\n"
}

func (c *controller) setMute(mute bool) { c.set(func() { c.mute = mute }) }

func TestAFailureIsDeliveredWhenTheServiceIsBackAndThenTicksConnectToNothing(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.failing()
		n.nightly("failing")
		ann := n.server("ann")
		ann.setMute(true)
		n.ends("nightly", "failed")
		n.pass(6 * time.Minute)
		require.Regexp(t, `not delivered to pager: .*failing failed`, n.laptop("bob").must("schedule", "list"))
		ann.setMute(false)
		n.pass(4 * time.Minute)
		n.received("pager", "(?s)failing failed at web1.*Delayed")
		before := ann.Connections()
		n.pass(10 * time.Minute)
		require.Equal(t, before, ann.Connections())
		n.received("pager")
	})
}

// The controller is killed at each second around the end of its run. It has delivered nothing.
func TestTheMessageOfAKilledControllerIsDeliveredOnce(t *testing.T) {
	for _, second := range []int{2, 6, 7, 20} {
		t.Run(fmt.Sprint(second), func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.plainHosts()
				n.failing()
				n.nightly("failing")
				ann, bob := n.server("ann"), n.server("bob")
				ann.setMute(true)
				bob.timer = false
				n.untilVisits("x,")
				n.pass(time.Duration(second-1) * time.Second)
				ann.kill()
				bob.timer = true
				n.ends("nightly", "failed")
				n.pass(2 * time.Minute)
				n.received("pager", "failing failed at web1")
			})
		})
	}
}

func TestAFiringWhoseQuestionWasNeverDeliveredIsMissed(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "2m"`, "approval {\n ask = [notify.chat]\n}")
		ann := n.server("ann")
		ann.setMute(true)
		n.ends("nightly", "missed")
		ann.setMute(false)
		n.pass(3 * time.Minute)
		n.received("pager", "was missed.*\n.*could not be delivered")
		n.received("chat")
	})
}

func TestAControllerThatWasOfflineDoesNotReportTheFailureOfARunThatAnotherFinished(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("visit")
		n.servers("ann", "bob")
		n.untilVisits("(,,")
		first := n.runner()
		first.setMute(true)
		first.Cut(subnet)
		n.ends("nightly", "changed")
		_, out := first.run("schedule", "list")
		require.Contains(t, out, "not delivered to pager")
		first.setMute(false)
		first.Reconnect()
		n.pass(10 * time.Minute)
		n.received("pager")
		require.NotContains(t, first.must("schedule", "list"), "not delivered")
	})
}

func TestALaterRunDeliversWhatAPersonsRunCouldNot(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.failing()
		ann := n.laptop("ann")
		ann.setMute(true)
		_, out := ann.run("apply", "failing", "--auto-approve")
		require.Contains(t, out, "It stays in the outbox")
		ann.setMute(false)
		n.pass(time.Minute)
		ann.must("apply", "visit", "--auto-approve")
		n.received("pager", "failing failed at web1")
		require.Empty(t, n.file("web1", "/var/lib/pxrun/pxrun-schedules.json"), "hosts without a schedule get no board")
	})
}

func (c *controller) runScript(text string) string {
	return c.must("run", c.script(text), "--auto-approve")
}

func TestTheMessagesOfAScriptAreDeliveredWhenTheServiceIsBack(t *testing.T) {
	for name, site := range map[string]func(*night){"hosts": (*night).plainHosts, "cluster": func(n *night) { n.threeNodes() }} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				site(n)
				ann := n.server("ann")
				ann.setMute(true)
				out := ann.runScript(`notify("disk") notify("disk") notify("long", ("x"):rep(20000), {to = {"chat"}})`)
				require.Contains(t, out, "It stays in the outbox")
				n.pass(2 * time.Minute)
				ann.setMute(false)
				n.pass(4 * time.Minute)
				n.received("pager", "disk", "disk")
				n.received("chat", "long")
			})
		})
	}
}

func TestTheLimitsOfTheOutboxDoNotApplyToAScriptWhileTheServiceWorks(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.laptop("ann").runScript(`for i = 1, 35 do notify("message " .. i) end notify("long", ("x"):rep(20000) .. "end")`)
		var want []string
		for i := range 35 {
			want = append(want, fmt.Sprintf("message %d\n", i+1))
		}
		n.received("pager", append(want, "long\n"+strings.Repeat("x", 20000)+"end")...)
	})
}
