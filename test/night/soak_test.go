package night_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func TestAFaultInTheSoakOfAWaveIsNotifiedOnceWithinTwoMinutes(t *testing.T) {
	for kind, text := range map[string]string{"kernel-oops": "staging1: the kernel", "power-off": "staging cannot be read"} {
		t.Run(kind, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.fleet()
				n.site = strings.Replace(n.site, `"6m"`, `"36h"`, 1)
				n.schedule("weekly", "up", "0 2 * * SUN", `later_waves = "02:12"`, `window = "1m"`)
				n.servers("ann", "bob")
				n.ends("weekly.staging", "changed")
				n.pass(time.Minute)
				n.faultOn(lab.Fault{Kind: kind, Target: "staging1"})
				n.pass(2 * time.Minute)
				require.Contains(t, n.paged(), text)
				n.ends("weekly.east", "skipped")
				n.received("pager", "the waves of schedule weekly are on hold")
			})
		})
	}
}

func TestAnIncidentEndsTheSoakThatACommandWaitsFor(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		ann := n.laptop("ann")
		ann.Processes.Go(func() { ann.run(upgradeAll...) })
		n.until(func() bool { return n.hasManager("staging1", "9.1.9") })
		n.pass(time.Minute)
		n.faultOn(lab.Fault{Kind: "kernel-oops", Target: "staging1"})
		n.pass(2 * time.Minute)
		n.received("pager", "(?s)the waves of up are on hold.*staging1: the kernel")
	})
}

func TestAnIncidentInTheDaysOfAfterIsNotified(t *testing.T) {
	at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
		n.stagingAndProduction()
		n.ends("staging", "changed")
		n.faultOn(lab.Fault{Kind: "kernel-oops", Target: "staging1"})
		n.pass(2 * time.Minute)
		require.Regexp(t, "(?s)is on hold.*staging1: the kernel", n.paged())
	})
}

func TestAFailedBackupHoldsTheWavesUntilItSucceeds(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		ann := n.staged()
		onStaging := func(command string) {
			require.Zero(t, n.labOf("staging1").Machine("staging1").Shell(t.Context(), command, machine.Proc{}), command)
		}
		fix := n.faultOn(lab.Fault{Kind: "fail", Target: "staging1", Phase: "backup:run", Every: true})
		onStaging("qm create 900 && ! vzdump 900")
		require.Contains(t, ann.stops(upgradeAll...), "backup:staging1:900")
		fix()
		ann.stops(upgradeAll...)
		onStaging("vzdump 900")
		ann.must(upgradeAll...)
		require.Equal(t, n.hosts, n.having("9.1.9"))
	})
}
