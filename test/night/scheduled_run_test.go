package night_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestOneFiringIsOneRunWithAnyNumberOfControllers(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("visit")
		n.servers("ann", "bob", "cy", "dee", "eve")
		n.ends("nightly", "changed")
		require.Equal(t, "(),(),()", n.visits())
		n.received("pager")
		n.received("chat")
	})
}

func TestHostsWithoutAClusterRunOnceEachNight(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit")
		n.schedule("off", "visit", "0 2 * * *", "enabled = false")
		n.servers("ann", "bob", "cy")
		n.ends("nightly", "changed")
		n.skipTo("2027-01-11 02:00")
		n.ends("nightly", "changed", "changed")
		require.Equal(t, "()(),()()", n.visits())
		require.Empty(t, n.entry("off"))
	})
}

func TestNoNodeIsBegunOutsideItsWindowAndOneThatWasBegunIsFinished(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("visit", `window = "1m"`)
		n.server("ann")
		n.ends("nightly", "deferred")
		require.Equal(t, "(),(),", n.visits())
	})
}

func TestANodeLeftOutSendsAMessage(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "30s"`)
		n.servers("ann", "bob")
		n.ends("nightly", "deferred")
		n.received("pager", "web2")
	})
}

func TestARunThatIsReadyOnlyAfterItsWindowChangesNothing(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.site += "runbook \"late\" {\n task \"command\" \"mark\" {\n hosts = host.web1\n run = \"echo x >/root/visits\"\n unless = \"sleep 20; test -e /root/visits\"\n}\n}\n"
		n.nightly("late", `window = "10s"`)
		n.server("ann")
		n.ends("nightly", "missed")
		require.Equal(t, ",", n.visits())
		n.received("pager", "window ended")
	})
}

func TestInABlackoutNothingStarts(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `blackout { dates = ["2027-01-01..2027-01-10"] }`)
		n.servers("ann", "bob")
		n.ends("nightly", "skipped")
		code, out := n.laptop("cy").run("schedule", "run", "nightly", "--auto-approve")
		require.Equal(t, 6, code, out)
		require.Equal(t, ",", n.visits())
		n.received("pager")
		n.received("chat", "blackout")
	})
}

func TestABlackoutEndsTheWindow(t *testing.T) {
	at(t, "2027-01-09 23:58", func(t *testing.T, n *night) {
		n.threeNodes()
		n.schedule("late", "visit", "59 23 * * *", `blackout { dates = ["2027-01-10"] }`)
		n.server("ann")
		n.ends("late", "deferred")
		require.Equal(t, "(),(),", n.visits())
	})
}

func TestBothNightsOfAClockChangeRunOnce(t *testing.T) {
	for _, day := range []string{"2027-03-28", "2027-10-31"} {
		t.Run(day, func(t *testing.T) {
			at(t, day+" 01:30", func(t *testing.T, n *night) {
				n.plainHosts()
				n.schedule("nightly", "visit", "30 2 * * *")
				n.servers("ann", "bob")
				for range 6 {
					n.pass(3 * time.Minute)
					<-time.After(27 * time.Minute)
				}
				n.ends("nightly", "changed")
				require.Equal(t, "(),()", n.visits())
			})
		})
	}
}

func TestAFiringMissedByMoreThanItsWindowDoesNotRunByDayAndSomebodyIsTold(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "4h"`)
		n.servers("ann", "bob", "cy")
		n.skipTo("2027-01-10 06:00")
		n.ends("nightly", "missed")
		require.Equal(t, ",", n.visits())
		n.received("pager", `^.*was missed.*\n.*pxrun schedule run nightly -i /`)
	})
}

func TestMissedRunCatchesUpOnce(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "4h"`, `missed = "run"`)
		n.servers("ann", "bob")
		n.skipTo("2027-01-13 11:00")
		n.ends("nightly", "missed", "changed")
		require.Equal(t, "(),()", n.visits())
	})
}

func TestTwoSchedulesOfOneClusterRunOneAfterTheOtherOrTheSecondIsToldAsLeftOut(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("visit")
		n.schedule("patient", "visit", "1 2 * * *")
		n.schedule("hasty", "visit", "1 2 * * *", `window = "1m"`)
		n.servers("ann", "bob")
		n.untilVisits("(),(),()")
		n.ends("patient", "changed")
		require.Equal(t, "()(),()(),()()", n.visits())
		n.received("pager", `hasty on pve was left out.*\n.*schedule nightly was still working on the cluster`)
	})
}

func TestAMinorityStartsNothing(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("visit", `window = "2m"`)
		n.fault(lab.Fault{Kind: "partition", Value: "pve1|pve2,pve3"})
		n.server("ann").Cut(subnet + "2")
		n.pass(8 * time.Minute)
		require.Equal(t, ",,", n.visits())
		n.received("pager", `(?s)may have been missed.*not in a quorate cluster`)
	})
}

func TestAShortOutageOfAStandbyAfterTheWindowWakesNobody(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "1m"`)
		n.server("ann")
		n.untilVisits("(,")
		bob := n.server("bob")
		bob.Cut(subnet)
		n.pass(90 * time.Second)
		bob.Reconnect()
		n.ends("nightly", "changed")
		n.received("pager")
	})
}

func TestTheDigestIsSentOnce(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit")
		n.servers("ann", "bob", "cy")
		n.ends("nightly", "changed")
		n.skipTo("2027-01-11 07:59")
		n.pass(4 * time.Minute)
		n.received("chat", `(?s)1 of 2 runs succeeded.*01-10 02:00 CET: changed.*01-11 02:00 CET: missed`)
	})
}

func TestADamagedBoardStopsTheScheduleUntilItIsEmptied(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("visit")
		const board = "/etc/pve/priv/pxrun-schedules.json"
		files := n.labs[0].Machine("pve1").FS
		require.NoError(t, files.WriteFile(board, []byte("{"), 0o600))
		_, out := n.server("ann").run("schedule", "list")
		require.Contains(t, out, "damaged")
		n.pass(90 * time.Second)
		require.Equal(t, ",,", n.visits())
		require.NoError(t, files.WriteFile(board, nil, 0o600))
		n.untilVisits("(,,")
	})
}

func TestNothingStartsWhileTheClocksDisagree(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "4h"`)
		n.fault(lab.Fault{Kind: "time-skip", Value: "1h"})
		_, out := n.server("ann").run("schedule", "list")
		require.Contains(t, out, "clock differs from the clock of")
		n.pass(3 * time.Minute)
		require.Equal(t, ",", n.visits())
	})
}
