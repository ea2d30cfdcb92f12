package night_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	askEarly = "approval {\n ask = [notify.chat]\n before = \"10h\"\n}"
	askedAt  = "2027-01-09 16:00"
)

func TestAnApprovalThatNobodyGivesEndsAsSkipped(t *testing.T) {
	at(t, askedAt, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "2m"`, askEarly)
		n.servers("ann", "bob")
		n.pass(2 * time.Minute)
		n.received("chat", `needs an approval\n.*pxrun schedule approve nightly -i /`)
		n.skipTo(sunday)
		n.ends("nightly", "skipped")
		n.received("chat", "nobody approved the run")
		n.received("pager")
		code, _ := n.laptop("cy").run("schedule", "approve", "nightly")
		require.NotZero(t, code)
		require.Equal(t, ",", n.visits())
	})
}

func TestARejectionIsNotOverruled(t *testing.T) {
	at(t, askedAt, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", askEarly)
		ann := n.server("ann")
		n.pass(time.Minute)
		n.laptop("cy").must("schedule", "approve", "nightly", "--reject")
		ann.must("schedule", "approve", "nightly", "--reject")
		code, out := ann.run("schedule", "approve", "nightly")
		require.Equal(t, 6, code, out)
		n.skipTo(sunday)
		require.Contains(t, n.ends("nightly", "skipped").Reason, "rejected by cy@")
	})
}

func TestARequestForApprovalThatWasNotDeliveredIsSentAgain(t *testing.T) {
	at(t, askedAt, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", askEarly)
		ann := n.server("ann")
		ann.set(func() { ann.mute = true })
		n.pass(9 * time.Minute)
		ann.set(func() { ann.mute = false })
		n.pass(25 * time.Minute)
		n.received("chat", "needs an approval")
	})
}

func TestTheRequestForApprovalFollowsALiftedPause(t *testing.T) {
	at(t, askedAt, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", askEarly)
		ann := n.server("ann")
		ann.must("schedule", "pause", "nightly")
		n.pass(time.Minute)
		n.received("chat")
		ann.must("schedule", "resume", "nightly")
		n.pass(11 * time.Minute)
		n.received("chat", "needs an approval")
	})
}

func TestEveryStartApprovalAndPauseNamesAPersonOrASchedule(t *testing.T) {
	at(t, askedAt, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", askEarly)
		ann := n.server("ann")
		n.pass(time.Minute)
		n.laptop("bob").must("schedule", "approve", "nightly")
		n.pass(time.Minute)
		require.Equal(t, ",", n.visits(), "an approved run waits for its time")
		n.skipTo(sunday)
		o := n.ends("nightly", "changed")
		n.laptop("cy").must("schedule", "run", "nightly", "--auto-approve")
		n.laptop("dee").must("schedule", "pause", "nightly", "--reason", "audit")
		require.Regexp(t, `(?s)paused by dee@\S+: audit.*started by cy@.*approved by bob@`, ann.must("schedule", "list", "nightly"))
		require.Contains(t, ann.must("runs", "show", o.Run), "schedule nightly")
	})
}

func TestAPauseHoldsOnAllControllersUntilItEnds(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit")
		n.servers("ann", "bob")
		require.Contains(t, n.laptop("cy").must("schedule", "pause", "nightly", "--until", "2027-01-11"), "next  Mon 2027-01-11 02:00")
		n.ends("nightly", "skipped")
		n.skipTo("2027-01-11 02:00")
		n.ends("nightly", "skipped", "changed")
		require.Equal(t, "(),()", n.visits())
		n.received("pager")
	})
}

func TestAScheduledRunCanBeCancelled(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit")
		ann := n.server("ann")
		n.untilVisits("(,")
		require.Contains(t, ann.must("runs", "cancel"), "cancelled by ann@")
		n.ends("nightly", "cancelled")
		require.Equal(t, "(,", n.visits())
	})
}
