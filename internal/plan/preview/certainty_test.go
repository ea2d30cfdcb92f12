package preview_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/stretchr/testify/assert"
)

func TestTheCertaintyOfACallDependsOnWhatPrecedesIt(t *testing.T) {
	after := func(event func(*preview.Tracker)) preview.Certainty {
		tracker := &preview.Tracker{}
		event(tracker)
		return preview.CertaintyOf((&preview.Call{Literal: true}).In(tracker.In(t.Context())))
	}
	assert.Equal(t, preview.Certainty{Fixed: true}, after(func(*preview.Tracker) {}))
	assert.Equal(t, preview.Certainty{Fixed: true, AfterRead: true}, after(func(p *preview.Tracker) { p.Doubt(preview.Read{}) }))
	assert.Zero(t, after((*preview.Tracker).NoteBranch))
	assert.Zero(t, after(func(p *preview.Tracker) { _ = p.Note(preview.Gap{}, "") }))
}
