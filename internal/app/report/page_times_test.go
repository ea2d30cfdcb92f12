package report_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/stretchr/testify/require"
)

// timed is an event of pve1, at a number of seconds after its turn began. Tasks are named after their modules.
type timed struct {
	at   int
	task string
	body event.Body
}

func TestTimeOfANodeIsDividedWithoutOverlap(t *testing.T) {
	const s = time.Second
	start := func(id string) event.Body { return event.ChangeStarted{Change: module.Change{ID: "pve1/" + id}} }
	end := func(id string) event.Body { return event.ChangeDone{ID: "pve1/" + id} }
	taskDone := func(took time.Duration) event.Body { return event.HostDone{Status: event.Changed, Duration: took} }
	nodeDone := func(took time.Duration) event.Body {
		return event.NodeDone{Block: "nodes", Status: event.OK, Duration: took}
	}
	closed := func(gates ...string) event.Body { return event.Waiting{For: "health", Gates: gates} }
	for name, c := range map[string]struct {
		events []timed
		want   map[string]time.Duration
	}{
		"migrations overlap each other and HA's rounds": {[]timed{
			{2, "drain", start("drain/vm:100")}, {3, "drain", start("maintenance")}, {4, "drain", start("drain/ct:102")},
			{8, "drain", end("drain/vm:100")}, {12, "drain", end("drain/ct:102")},
			{30, "drain", module.Moved{Way: "ha", Took: 5 * s}}, {33, "drain", end("maintenance")}, {34, "drain", taskDone(34 * s)},
			{34, "release", start("leave-maintenance")}, {36, "release", start("home/vm:100")}, {40, "release", end("home/vm:100")},
			{50, "release", end("leave-maintenance")}, {50, "release", taskDone(16 * s)}, {50, "", nodeDone(50 * s)},
		}, map[string]time.Duration{"migrations": 19 * s, "ha_and_ceph": 28 * s, "checks": 3 * s}},
		"a node's clock is fast": {[]timed{
			{2, "drain", start("maintenance")}, {5, "drain", module.Moved{Way: "ha", Took: time.Hour}}, {6, "drain", end("maintenance")},
			{6, "drain", taskDone(6 * s)}, {6, "", nodeDone(6 * s)},
		}, map[string]time.Duration{"migrations": 3 * s, "ha_and_ceph": s, "checks": 2 * s}},
		"a shutdown is not a migration": {[]timed{
			{0, "drain", event.ChangeStarted{Change: module.Change{ID: "pve1/drain/vm:100", After: "stopped"}}},
			{9, "drain", end("drain/vm:100")}, {9, "drain", taskDone(9 * s)}, {9, "", nodeDone(9 * s)},
		}, map[string]time.Duration{"other": 9 * s}},
		"a reboot begins after its checks and ends with the services": {[]timed{
			{0, "reboot", start("reboot")}, {50, "reboot", module.Phase{Name: "reboot", Took: 40 * s}}, {50, "reboot", taskDone(50 * s)},
			{52, "node_healthy", closed("services", "lrm")}, {60, "node_healthy", closed("pgs")}, {80, "node_healthy", closed("units")},
			{85, "node_healthy", event.Waited{For: "health", Looks: 9}}, {86, "node_healthy", taskDone(36 * s)}, {86, "", nodeDone(86 * s)},
		}, map[string]time.Duration{"reboot": 48 * s, "ha_and_ceph": 20 * s, "checks": 18 * s}},
		"a site's own tasks": {[]timed{
			{0, "command", start("drain/queue")}, {7, "command", end("drain/queue")}, {7, "command", taskDone(7 * s)},
			{10, "gate", taskDone(3 * s)}, {15, "migrate", taskDone(5 * s)}, {15, "", nodeDone(15 * s)},
		}, map[string]time.Duration{"migrations": 5 * s, "other": 7 * s, "checks": 3 * s}},
		"a run is killed in a migration and resumed an hour later": {[]timed{
			{0, "drain", start("drain/vm:100")}, {20, "drain", event.Note{Text: "the last sign of life"}},
			{3600, "", event.RunStarted{Command: "resume"}}, {3610, "", event.NodeStarted{Block: "nodes"}},
			{3640, "upgrade", taskDone(30 * s)}, {3640, "", nodeDone(30 * s)},
		}, map[string]time.Duration{"migrations": 20 * s, "installation": 30 * s}},
		"a resume only ends the soak": {[]timed{
			{0, "", event.Waiting{For: event.SoakOver, Code: reasons.Soak}}, {3600, "", event.RunStarted{Command: "resume"}},
			{3600, "", event.Waiting{For: event.SoakOver, Code: reasons.Soak}},
			{3615, "", event.Waited{For: event.SoakOver, Code: reasons.Soak}}, {3615, "", nodeDone(15 * s)},
		}, map[string]time.Duration{"soak": 15 * s}},
	} {
		t.Run(name, func(t *testing.T) {
			n := &night{at: began}
			n.tell(0, "", "", event.RunStarted{Command: "apply"})
			for _, task := range []string{"drain", "upgrade", "reboot", "node_healthy", "release", "command", "gate", "migrate"} {
				n.tell(0, task, "", event.StepStarted{Module: task})
			}
			// Another node installs all the time, which must not count for pve1.
			n.tell(0, "", "pve2", event.NodeStarted{Block: "nodes"})
			n.tell(0, "upgrade", "pve2", event.ChangeStarted{Change: module.Change{ID: "pve2/upgrade"}})
			n.tell(0, "", "pve1", event.NodeStarted{Block: "nodes"})
			for _, e := range c.events {
				n.tell(began.Add(time.Duration(e.at)*s).Sub(n.at), e.task, "pve1", e.body)
			}
			times := report.NewPage(report.PageOf{}, n.events).Times
			require.NotEmpty(t, times)
			node := times[len(times)-1]
			require.Equal(t, "pve1", node.Host)
			require.Equal(t, c.want, node.Parts)
		})
	}
}

func TestTableOfTimesFitsATerminal(t *testing.T) {
	p := nightPage()
	p.Times = []report.PageTime{{Host: "pve1", Took: 7 * time.Minute, Parts: map[string]time.Duration{}}}
	for _, part := range []string{"migrations", "installation", "reboot", "ha_and_ceph", "soak", "checks", "other"} {
		p.Times[0].Parts[part] = time.Minute
	}
	_, section, found := strings.Cut(asMarkdown(t, p), "## Where the time went")
	require.True(t, found)
	section, _, _ = strings.Cut(section, "##")
	require.Equal(t, 7, strings.Count(section, "1m00s"))
	for line := range strings.Lines(section) {
		require.LessOrEqual(t, len(strings.TrimSpace(line)), 80, line)
	}
}
