package engine

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/stretchr/testify/assert"
)

func TestACallSeesOnlyItsOwnProgress(t *testing.T) {
	entries := []progress.Entry{
		{Step: "job/b/start"},
		{Chosen: &progress.Chosen{NewCall: "job/b"}},
		{Step: "job/b-2/stop"},
		{Step: "job/b/stop"},
		{Kind: progress.RunEnded},
	}
	assert.Equal(t, entries[3:], progressBelow("job/b", entries))
}
