package login

import (
	"context"
	"errors"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAChangeIsRevertedUnlessANewLoginWorks(t *testing.T) {
	for name, c := range map[string]struct {
		shuts, staysShut bool
		says             string
		reverted         bool
	}{
		"it works":                 {},
		"it fails":                 {shuts: true, says: "the change was reverted", reverted: true},
		"the revert does not help": {shuts: true, staysShut: true, says: "The login also failed after the change was reverted"},
	} {
		n := newNode(t)
		target, shut := n.target, false
		target.OnDial = func() error {
			if shut {
				return errors.New("permission denied")
			}
			return nil
		}
		n.On("systemctl stop filter", testkit.Reply{Do: func(transport.Command) { shut = c.staysShut }})
		change := module.Change{Apply: func(context.Context, module.Target) error {
			shut = c.shuts
			return nil
		}}
		OwnUnit(target, nil, &change, "start", "filter")
		err := change.Apply(t.Context(), target)
		if c.says == "" {
			assert.NoError(t, err, name)
			assert.Empty(t, n.Mutations(), name)
			continue
		}
		assert.ErrorContains(t, err, c.says, name)
		_, reverted := errors.AsType[*module.RevertedError](err)
		assert.Equal(t, c.reverted, reverted, name)
	}
}

func TestTheNodesMustLogInAsBefore(t *testing.T) {
	const there, back = "from pve1 to pve2", "from pve2 to 192.0.2.11"
	n := newNode(t)
	n.OnOutput(amongScript, "works "+there+"\nPermission denied\n")
	g := n.guard()
	f, err := g.readFacts(t.Context())
	require.NoError(t, err)
	assert.NoError(t, g.asBefore(t.Context(), n, f, []string{there}))
	assert.EqualError(t, g.asBefore(t.Context(), n, f, []string{there, back}),
		"root's login no longer works "+back+" (Permission denied)")
}
