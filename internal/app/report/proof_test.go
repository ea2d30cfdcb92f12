package report

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/assert"
)

func TestARunWithARawCommandIsNotCalledChecked(t *testing.T) {
	var raw rawChanges
	raw.add(event.ChangeStarted{})
	assert.Equal(t, ", checked", raw.proof(1))
	raw.add(event.ChangeStarted{Raw: true})
	assert.Equal(t, ", not verified (your own commands)", raw.proof(1))
	assert.Equal(t, ", 1 of them not verified (your own commands)", raw.proof(2))
	raw.discount(event.ChangeDone{Unchanged: true})
	assert.Equal(t, ", checked", raw.proof(1))
}
