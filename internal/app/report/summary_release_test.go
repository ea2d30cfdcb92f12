package report

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/stretchr/testify/assert"
)

func TestNoReleaseOfAnUpgradedNodeIsAdvisedAfterAnIncident(t *testing.T) {
	run := transcript{tracker: newTracker()}
	run.run = "R"
	run.start.Command = "apply"
	s := event.Summary{Left: []module.Undo{{}}, Nodes: nodestate.Nodes{{Run: "R", State: nodestate.Upgraded}}}
	assert.Contains(t, strings.Join(run.releaseAdvice(s), "\n"), "pxrun release R")

	s.Refused = module.Refusals{{Gate: module.IncidentGate, Code: reasons.Incident}}
	assert.NotContains(t, strings.Join(run.releaseAdvice(s), "\n"), "pxrun release")
}

func TestARunThatHasOnlyStartedAGuestDoesNotClaimNoChanges(t *testing.T) {
	verdictAfter := func(bodies ...event.Body) string {
		run := transcript{tracker: newTracker()}
		for _, b := range bodies {
			run.see(event.Event{Body: b})
		}
		return run.verdict(event.RunDone{Status: event.OK}, summary.Run{}, nil)
	}
	started := module.Downtime{Guest: "vm 100", How: "stopped", Took: time.Minute}
	assert.NotEqual(t, verdictAfter(), verdictAfter(started))
	assert.Equal(t, verdictAfter(), verdictAfter(started, event.RunStarted{}), "an earlier attempt has started it")
}

func TestTheRollbackIsAdvisedAboveTheRelease(t *testing.T) {
	run := transcript{tracker: newTracker()}
	run.run = "R"
	run.start.Command = "apply"
	s := event.Summary{Left: []module.Undo{{}}, Rollback: &rollbacks.Report{Ahead: []string{"pve1"}}}
	lines := append(run.left(s), run.next(event.RunDone{Status: event.Failed, Summary: s})...)
	above, below, _ := strings.Cut(strings.Join(lines, "\n"), rollbacks.Command)
	assert.NotContains(t, above, "pxrun release")
	assert.Contains(t, below, "pxrun release R")
}
