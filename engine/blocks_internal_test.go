package engine

import (
	"errors"
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/assert"
)

func TestOnlyATasksOwnFailureIsHandled(t *testing.T) {
	n := &node{task: &Task{OnFailure: Ignore}}
	assert.True(t, n.handlesError(errors.New("exit 1")))
	assert.True(t, n.handlesError(&module.Refusal{}))
	for _, err := range []error{
		ErrInterrupted, &transport.UnreachableError{}, &transport.LostError{}, &StaleError{}, &PanicError{}, safeguardError{&module.Refusal{}},
	} {
		assert.False(t, n.handlesError(fmt.Errorf("task: %w", err)), "%T", err)
	}
	n.task.Gates = []*Task{{}}
	assert.False(t, n.handlesError(&module.Refusal{}), "If the gate is declared in the site")
}
