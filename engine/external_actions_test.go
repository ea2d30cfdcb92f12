package engine_test

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/stretchr/testify/require"
)

func TestWhatASeriesSendsOutside(t *testing.T) {
	message := outside.Action{Kind: outside.Message, Name: "notify", To: "controller", Summary: "notify: hello"}
	post := outside.HTTP("POST", "lb", true)
	refused := &net.OpError{Op: "dial", Err: errors.New("refused")}
	for name, c := range map[string]struct {
		action               outside.Action
		command              string
		rehearsal, simulated bool
		answer, failure      error
		calls, sent, leftOut int
		partly               bool
	}{
		"approved":    {action: post, calls: 1, sent: 1, partly: true},
		"declined":    {action: post, answer: errors.New("no")},
		"planned":     {action: post, command: "plan"},
		"rehearsed":   {action: post, rehearsal: true, leftOut: 1},
		"read":        {action: outside.HTTP("GET", "lb", false), rehearsal: true, leftOut: 1},
		"lab":         {action: post, simulated: true, leftOut: 1},
		"lab mock":    {action: outside.HTTP("POST", "[::1]:80", true), simulated: true, calls: 1, sent: 1, partly: true},
		"lab message": {action: message, simulated: true, calls: 1, sent: 1},
		"no server":   {action: post, failure: refused, calls: 1},
		"no answer":   {action: post, failure: errors.New("too late"), calls: 1, sent: 1, partly: true},
		"message":     {action: message, calls: 1, sent: 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld("a")
			g := w.engine(t, func(cfg *engine.Config) {
				cfg.Command, cfg.Rehearsal, cfg.Locker = c.command, c.rehearsal, &locker{w: w}
				cfg.Simulated = c.simulated
			})
			s, calls := g.Begin(t.Context(), w.runbook()), 0
			look := func(context.Context, *engine.Plan) error { return c.answer }
			_ = s.Send(t.Context(), "r/post", c.action, look, func(context.Context) error {
				calls++
				require.Len(t, bodies[event.ChangeStarted](g.rec), 1, "it is on record first")
				return c.failure
			})
			sum, err := s.End(t.Context(), nil)
			require.NoError(t, err, "the script has caught the error")
			require.Equal(t, c.calls, calls)
			require.Len(t, sum.Sent, c.sent)
			require.Len(t, sum.LeftOut, c.leftOut)
			require.Equal(t, c.partly, engine.ExitCode(sum, errors.New("a later failure")) == engine.ExitPartly)
			require.Empty(t, w.notes(), "it takes no lease")
		})
	}
}
