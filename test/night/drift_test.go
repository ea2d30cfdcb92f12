package night_test

import (
	"encoding/json"
	"fmt"
	"path"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/require"
)

// declaring adds a cluster whose runbook declares /srv/a and /srv/b on pve3, and takes 5 s to plan. It is applied, and
// compared every ten minutes from 02:00 on.
func (n *night) declaring() {
	n.cluster("pve", 3)
	n.site += "runbook \"site\" {\n cluster = cluster.pve\n hosts = [\"pve3\"]\n"
	for _, name := range []string{"a", "b"} {
		n.site += fmt.Sprintf("task \"file\" %[1]q {\n path = \"/srv/%[1]s\"\n content = \"wanted\"\n}\n", name)
	}
	n.site += "task \"command\" \"slow\" {\n run = \"true\"\n unless = \"sleep 5\"\n}\n}\n"
	n.schedule("nightly", "site", "*/10 * * * *", `action = "drift"`)
	n.edit("a", "wanted")
	n.edit("b", "wanted")
}

func (n *night) edit(name, text string) {
	require.NoError(n.t, n.labOf("pve3").Machine("pve3").FS.WriteFile("/srv/"+name, []byte(text), 0o644))
}

func TestADifferenceIsReportedOnceAndOnceMoreWhenItIsGone(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.declaring()
		n.edit("a", "edited")
		n.servers("ann", "bob")
		n.ends("nightly", "ok")
		n.received("pager", `found drift\n/srv/a on pve3: content is "edited", declared "wanted"\nNothing`)
		require.Equal(t, "edited", n.file("pve3", "/srv/a"))

		n.edit("a", "edited again")
		n.edit("b", "edited")
		n.skipTo("2027-01-10 02:10")
		n.ends("nightly", "ok", "ok")
		n.received("pager", `found drift\n/srv/b [^\n]*\nNothing was changed. Current state: 2 differences`)

		n.edit("a", "wanted")
		n.skipTo("2027-01-10 02:20")
		n.ends("nightly", "ok", "ok", "ok")
		n.received("pager", `is resolved\nResolved: /srv/a [^\n]*\nCurrent state: 1 difference`)
		n.skipTo("2027-01-10 02:30")
		n.ends("nightly", "ok", "ok", "ok", "ok")
		n.received("pager")
	})
}

func TestADifferenceThatCannotBeReadIsNotGone(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.declaring()
		n.edit("a", "edited")
		ann := n.server("ann")
		n.ends("nightly", "ok")
		n.received("pager", "found drift")

		ann.Cut(subnet + "2") // pve1 still gives access to the board
		n.skipTo("2027-01-10 02:10")
		n.ends("nightly", "ok", "failed")
		n.received("pager", `could not compare everything\nsite/a on pve3`)
		n.skipTo("2027-01-10 02:20")
		n.ends("nightly", "ok", "failed", "failed")

		ann.Reconnect()
		n.skipTo("2027-01-10 02:30")
		n.ends("nightly", "ok", "failed", "failed", "ok")
		n.received("pager", "schedule:nightly")
	})
}

func TestDriftIsReportedOnceAfterATakeover(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.declaring()
		n.edit("a", "edited")
		n.servers("ann", "bob")
		n.until(func() bool { return n.entry("nightly").Claim != nil })
		n.runner().kill()
		require.Equal(t, 1, n.ends("nightly", "ok").Takeovers)
		n.received("pager", "found drift")
		n.pass(time.Minute)
		n.received("pager")
	})
}

// releasedBoard has fields that the first version with a board keeps when it writes one.
type releasedBoard struct {
	Format    int `json:"format"`
	Schedules map[string]struct {
		Settled time.Time `json:"settled,omitzero"`
		Pause   *struct {
			By     string `json:"by"`
			Reason string `json:"reason,omitempty"`
		} `json:"pause,omitempty"`
	} `json:"schedules"`
}

func TestAnOlderVersionKeepsWhatWasReported(t *testing.T) {
	var b, again schedule.Board
	var old releasedBoard
	b.SetDrift("nightly", `{"more":["0a"]}`)
	for _, step := range [][2]any{{&b, &old}, {&old, &again}} {
		text, err := json.Marshal(step[0])
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, step[1]))
	}
	require.JSONEq(t, `{"more":["0a"]}`, again.Drift("nightly"))
	require.Nil(t, again.Entry("nightly").Pause)
}

func TestAFindingIsReportedOnceAndOnceMoreWhenItIsGone(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("pve", 3)
		n.site += `runbook "site" {
  cluster = cluster.pve
  hosts   = ["pve3"]
  task "file" "conf" {
    path    = "/srv/a"
    content = "wanted"
  }
  task "command" "reload" {
    run  = "true"
    when = task.conf.changed
  }
}
`
		n.schedule("nightly", "site", "*/10 * * * *", `action = "drift"`)
		n.edit("a", "wanted")
		const debt = "/var/lib/pxrun/owed/T.owed"
		fs := n.labOf("pve3").Machine("pve3").FS
		require.NoError(t, fs.MkdirAll(path.Dir(debt), 0o755))
		require.NoError(t, fs.WriteFile(debt, []byte(`{"token":"T","step":"site/conf","host":"pve3"}`+"\n"), 0o600))
		n.servers("ann", "bob")
		n.ends("nightly", "ok")
		n.received("pager", `found drift\nNot in effect: pve3: still pending[^\n]*\nNothing was changed. Current state: 1 finding`)
		n.skipTo("2027-01-10 02:10")
		n.ends("nightly", "ok", "ok")
		n.received("pager")

		require.NoError(t, fs.Remove(debt))
		n.skipTo("2027-01-10 02:20")
		n.ends("nightly", "ok", "ok", "ok")
		n.received("pager", `is resolved\nResolved: pve3: still pending[^\n]*\nCurrent state: no drift`)
	})
}
