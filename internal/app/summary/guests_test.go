package summary_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	hasCrashed  = module.GuestDown{ID: 200, Guest: "ct 200 (dns)", Node: "pve1", Cause: asfound.Crash, Why: "it crashed", Difference: true, Fix: "pct start 200"}
	switchedOff = module.GuestDown{ID: 200, Guest: "ct 200 (dns)", Node: "pve1", Cause: asfound.Person, Why: "its owner stopped it"}
	runsAgain   = module.Downtime{Guest: "ct 200", How: "stopped"}
)

func judged(down ...module.GuestDown) event.RunDone {
	return event.RunDone{Status: event.Failed, Summary: event.Summary{Judged: true, Down: down}}
}

func TestTheVerdictDecidesWhoIsDown(t *testing.T) {
	running := module.Census{Node: "pve1", Running: []int{200}, Arrived: []string{"ct 200"}}
	for name, c := range map[string]struct {
		events          bodies
		down, mentioned int
	}{
		"no event has told":      {bodies{judged(hasCrashed)}, 1, 0},
		"a census was too early": {bodies{failedStart, running, judged(hasCrashed)}, 1, 0},
		"it runs after all":      {bodies{failedStart, judged()}, 0, 0},
		"its owner stopped it":   {bodies{shutDown, judged(switchedOff)}, 0, 1},
		"the resume is refused":  {bodies{judged(hasCrashed), event.RunStarted{}, event.RunDone{Status: event.Refused}}, 1, 0},
		"the resume starts it":   {bodies{judged(hasCrashed), event.RunStarted{}, runsAgain}, 0, 0},
		"its owner starts it":    {bodies{judged(switchedOff), event.RunStarted{}, judged()}, 0, 0},
	} {
		run := summarize(c.events...)
		assert.Len(t, run.Down, c.down, name)
		assert.Len(t, run.Mentioned, c.mentioned, name)
		assert.Equal(t, c.down+c.mentioned > 0, run.Guests[0].Down, name)
	}
}

func TestEachOutageCountsOnce(t *testing.T) {
	crash := module.Downtime{Guest: "ct 200", How: "crashed", Took: time.Minute, Ago: time.Hour}
	stop := module.Downtime{Guest: "ct 200", How: "stopped", Took: time.Minute}
	for name, c := range map[string]struct {
		events               bodies
		crashes, stops, down int
	}{
		"HA has restarted it":            {bodies{crash, crash, judged()}, 2, 0, 0},
		"pxrun has restarted it":         {bodies{failedStart, runsAgain, crash, judged()}, 1, 0, 0},
		"nobody has seen its start":      {bodies{failedStart, crash, judged()}, 1, 0, 0},
		"it has crashed again":           {bodies{failedStart, runsAgain, failedStart, crash, judged(hasCrashed)}, 1, 0, 1},
		"a crash before its shutdown":    {bodies{shutDown, stop, crash, judged()}, 1, 1, 0},
		"its second start has succeeded": {bodies{shutDown, failedStart, runsAgain, stop, judged()}, 0, 1, 0},
		"the resume has restarted it":    {bodies{judged(hasCrashed), event.RunStarted{}, failedStart, runsAgain, crash, judged()}, 1, 0, 0},
	} {
		run := summarize(c.events...)
		g := run.Guests[0]
		assert.Equal(t, []int{c.crashes, c.stops, c.down}, []int{g.Crashes, g.Stops, len(run.Down)}, name)
		assert.Equal(t, time.Duration(c.crashes+c.stops)*time.Minute, g.Crashed+g.Stopped, name)
	}
}

func TestAnHAGuestThatStaysAwayIsNamed(t *testing.T) {
	left := module.Moved{Guest: "ct 200", From: "pve1", To: "pve2", Way: "ha", Why: "drain"}
	back := module.Moved{Guest: "ct 200", From: "pve2", To: "pve1", Way: "ha", Why: "return"}
	release, released := event.StepStarted{Module: "release"}, event.HostDone{Status: event.Changed}
	away := summary.Interruptions{{Guest: "ct 200", AwayFrom: "pve1", Node: "pve2"}}
	assert.Equal(t, away, summarize(left, release, released, judged()).Guests)
	assert.Equal(t, away, summarize(left, release, back, released, module.Census{Node: "pve2", Running: []int{200}}, judged()).Guests)
	assert.Empty(t, summarize(left, release, back, released, judged()).Guests)
	assert.Empty(t, summarize(left, judged()).Guests, "its node is still drained")
}

func TestNoDifferenceAndNoCrashIsOmitted(t *testing.T) {
	var events bodies
	var down []module.GuestDown
	for i := range 20 {
		events = append(events, module.Downtime{Guest: fmt.Sprint("ct ", 100+i), How: "restarted", Took: time.Second})
		events = append(events, module.Downtime{Guest: fmt.Sprint("vm ", 200+i), How: "crashed", Took: time.Second})
		down = append(down, module.GuestDown{ID: 300 + i, Guest: fmt.Sprint("vm ", 300+i), Difference: true})
	}
	run := summarize(append(events, judged(down...))...)
	require.Len(t, run.GuestLines(), 1)
	for i := range 20 {
		assert.NotContains(t, run.GuestLines()[0], fmt.Sprint("ct ", 100+i))
		assert.Contains(t, run.GuestLines()[0], fmt.Sprint("vm ", 200+i))
		assert.Contains(t, run.Down.Text(), fmt.Sprint("vm ", 300+i))
	}
}

func TestNoStartIsAdvisedOnAnUnsafeNode(t *testing.T) {
	assert.Equal(t, hasCrashed.Fix, summary.RemedyOf(hasCrashed, nodestate.Node{}).Command)
	assert.Empty(t, summary.RemedyOf(hasCrashed, nodestate.Node{MixesReleases: true}).Command)
}

func TestTheEndHasTheGuestsOfAllAttempts(t *testing.T) {
	var b summary.Builder
	for _, body := range (bodies{module.Downtime{Guest: "vm 1", How: "live"}, shutDown, event.RunStarted{}}) {
		b.Add(event.Event{Time: time.Unix(0, 0), Host: "pve1", Body: body})
	}
	end := judged()
	end.Summary.Nodes = nodestate.Nodes{{Name: "pve1", Down: "ct 200 (dns)"}}
	end = b.Complete(time.Unix(60, 0), end)
	assert.Equal(t, []event.Interruption{{Guest: "ct 200 (dns)", Stops: 1, Stopped: time.Minute}}, end.Summary.Interrupted)
	assert.Empty(t, end.Summary.Nodes[0].Down, "the verdict has found it running")
}
