package night_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// changeSite gives a site to these controllers, and to all that are added later.
func (n *night) changeSite(site string, controllers ...*controller) {
	n.site = site
	for _, c := range controllers {
		require.NoError(n.t, os.WriteFile(c.site, []byte(site), 0o600))
	}
}

func TestTheDeadRunOfARemovedScheduleIsReportedOnceAndCanBeResumed(t *testing.T) {
	for _, name := range []string{"renamed", "removed", "renamed on a new controller", "removed from plain hosts"} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				if strings.Contains(name, "plain") {
					n.plainHosts()
				} else {
					n.threeNodes()
				}
				edited := n.site
				n.nightly("visit")
				if strings.Contains(name, "renamed") {
					edited = strings.Replace(n.site, `"nightly"`, `"weekly"`, 1)
				}
				n.servers("ann", "bob")
				n.until(func() bool { return strings.HasSuffix(n.visits(), "(") }) // too late for the new name to fire as well
				n.changeSite(edited, n.controllers...)
				id, before := n.entry("nightly").Claim.Run, n.visits()
				next := n.runner().kill()
				n.pass(2 * time.Minute)
				if strings.Contains(name, "new") {
					n.controllers[0].timer, n.controllers[1].timer = false, false
					next = n.laptop("cy")
				}
				next.startTimer()

				require.Equal(t, id, n.ends("nightly", "interrupted").Run)
				n.pass(2 * time.Minute)
				gone := map[string][]string{"removed": {"is gone"}, "removed from plain hosts": {"is gone", "is gone"}} // these share no outbox
				n.received("pager", append(gone[name], "(?s)schedule nightly.*does not have this schedule.*pxrun resume "+regexp.QuoteMeta(id))...)
				connections := next.Connections()
				n.pass(3 * time.Minute)
				n.received("pager")
				require.Equal(t, connections, next.Connections(), "ticks are idle again")
				require.Equal(t, before, n.visits())
				next.must("resume", id, "--auto-approve")
				require.Equal(t, len(n.hosts), strings.Count(n.visits()+",", "),"), "every host is finished")
			})
		})
	}
}

func TestARunWhoseScheduleOnlyOneControllerLacksIsTakenOver(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		without := n.site
		n.nightly("visit")
		ann, bob, cy := n.server("ann"), n.server("bob"), n.server("cy")
		bob.timer = false
		n.changeSite(without, cy)
		n.untilVisits("(,")
		ann.kill()
		bob.timer = true
		n.ends("nightly", "changed")
		n.received("pager", "is gone from the site, so cy@")
	})
}
