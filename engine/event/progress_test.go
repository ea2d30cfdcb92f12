package event

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/stretchr/testify/assert"
)

func progressOf(host string, bodies ...Body) progress.Task {
	var events []Event
	for _, body := range bodies {
		events = append(events, Event{Step: "site/t", Host: "a", Body: body})
	}
	return progress.NewIndex(Fold(events).Progress).Tasks[progress.Key{Step: "site/t", Host: host}]
}

func TestProgress(t *testing.T) {
	began := ChangeStarted{Change: module.Change{ID: "a/run[x[1]]"}}
	made := ChangeDone{ID: "a/run[x[1]]"}

	done := progressOf("a", began, made, HostDone{Status: Changed})
	assert.True(t, done.IsDone())
	assert.True(t, done.ChangedItems["x[1]"])
	assert.Contains(t, done.Made, made.ID)

	again := progressOf("a", began, made, HostDone{Status: Changed}, began)
	assert.False(t, again.IsDone())
	assert.Empty(t, again.Made, "a change that was begun again is open")

	failed := progressOf("a", began, ChangeDone{ID: made.ID, Error: "exit 1"}, HostDone{Status: Failed})
	assert.False(t, failed.IsDone())
	assert.Empty(t, failed.Made)

	refused := progressOf("a", HostDone{Status: OK}, StepStarted{Planning: true}, HostDone{Status: Unreachable})
	assert.True(t, refused.IsDone(), "a resume whose plan fails takes nothing away")

	began.For = "b"
	assert.Contains(t, progressOf("b", began, made).Made, made.ID, "a delegated change counts for the host that it is for")
	assert.Empty(t, progressOf("a", began, made).Made)
}

func TestTheUndoOfAHookDoesNotMakeItsTaskTemporary(t *testing.T) {
	for hook, want := range map[string]bool{"": true, "before": false, "after": false} {
		registered := UndoRegistered{Undo: module.Undo{Origin: &undo.Origin{Hook: hook}}}
		index := progress.NewIndex(Fold([]Event{{Step: "site/t", Body: registered}}).Progress)
		assert.Equal(t, want, index.Temporary["site/t"], hook)
	}
}

func TestACommandStaysUnknownAfterABlockedResume(t *testing.T) {
	began := ChangeStarted{Change: module.Change{ID: "a/run", Imperative: true}}
	for _, end := range []Body{ChangeDone{ID: "a/run"}, HostDone{Status: OK}, RunDone{Status: OK}} {
		var f Folding
		for _, body := range []Body{began, RunStarted{}, StepStarted{Planning: true}, HostDone{Status: OK}, RunDone{Status: Refused}} {
			f.Add(Event{Step: "site/t", Host: "a", Body: body})
		}
		assert.Len(t, f.History().Unknown, 1)
		f.Add(Event{Step: "site/t", Body: StepStarted{}})
		f.Add(Event{Step: "site/t", Host: "a", Body: end})
		assert.Empty(t, f.History().Unknown)
	}
}
