package event

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/stretchr/testify/assert"
)

func TestThePlanOfAParallelCallHidesNoProgress(t *testing.T) {
	f := Folding{h: History{Calls: []replay.Entry{{Kind: replay.ChangeBegun}}}}
	f.addProgress(Event{Step: "runs", Body: StepStarted{}})
	f.addProgress(Event{Step: "planned", Body: StepStarted{Planning: true}})
	f.addProgress(Event{Step: "runs", Body: HostDone{Status: OK}})
	f.addProgress(Event{Step: "planned", Body: HostDone{Status: Failed}})
	assert.Equal(t, []progress.Entry{{Kind: progress.Completed, Step: "runs"}}, f.h.Progress)
}
