package night_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAQuestionEndsWithTheWindowAndTheNextFiringAsksAgain(t *testing.T) {
	for name, takeover := range map[string]bool{"undisturbed": false, "taken over": true} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.plainHosts()
				n.marking("a", `pause = "after_first"`)
				n.schedule("nightly", "a", "0,12 2 * * *", `window = "10m"`)
				ann := n.server("ann")
				n.asked(`needed before web2(?s:.*)the run stops on .* 02:10(?s:.*)Nodes done: web1`)
				if takeover {
					ann.kill()
					n.server("bob")
				}
				n.ends("nightly", "deferred")
				require.Equal(t, "a,", n.marks())
				n.received("pager", `deferred(?s:.*)web2 was not started: no approval before the end of the schedule's window`)
				n.asked("needed before web2")
				n.laptop("dee").must("approve")
				n.ends("nightly", "deferred", "changed")
				require.Equal(t, "a,a", n.marks())
			})
		})
	}
}

func TestEveryMachineShowsTheQuestionOfARun(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.site += `runbook "a" {
  rolling "each" {
    over  = cluster.nodes
    pause = "before_node"
    task "command" "work" { run = "true" }
  }
}
`
		n.nightly("a", `window = "5m"`)
		ann, dee := n.server("ann"), n.laptop("dee")
		n.asked("needed before pve1")
		const want = "(waits|is waiting): an approval is needed before pve1"
		for _, c := range []*controller{ann, dee} {
			_, out := c.run("status")
			require.Regexp(t, want, out)
			require.Regexp(t, want, c.must("schedule", "list"))
		}
		n.ends("nightly", "deferred")
		_, out := dee.run("status")
		require.NotRegexp(t, "waits|is waiting", out)
	})
}
