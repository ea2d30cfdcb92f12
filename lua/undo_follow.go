package lua

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// undoRecorder is the part of Undos that only pxrun's own have.
type undoRecorder = undo.Recorder

// startFollowing makes a capture the one that is kept up to date for its function and values.
func (s *session) startFollowing(c *capture) {
	s.undos.followed = append(slices.DeleteFunc(s.undos.followed, func(old *capture) bool { return old.call == c.call }), c)
}

// followVariables writes what the script has added to the variables of its undos to their records.
func (s *session) followVariables(l *lua.LState) error {
	keeper, ok := s.environment().Undos.(undoRecorder)
	if !ok || s.preview != nil {
		return nil
	}
	for _, c := range s.undos.followed {
		added, err := c.follow(l)
		if err != nil {
			return fmt.Errorf("the function of %q uses a value that cannot be recorded: %w", c.name, err)
		}
		if !added {
			continue
		}
		record, err := c.text()
		if err == nil {
			err = keeper.Update(context.WithoutCancel(s.meter.ctx), c.id, record)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// endFollowing completes the records when the script has ended. After a failure it warns of values that they do not have.
func (s *session) endFollowing(failed bool) {
	keeper, ok := s.environment().Undos.(undoRecorder)
	if !ok || s.preview != nil || len(s.undos.followed) == 0 {
		return
	}
	over := s.meter.over
	s.meter.over = nil // also an interrupted script must record what it has done
	s.meter.next = s.meter.steps + maxUndoRecord
	defer func() { s.meter.over = over }()
	if err := s.followVariables(s.state); err != nil {
		keeper.Warn(err.Error())
	}
	for _, c := range s.undos.followed {
		if paths := c.replaced(); failed && len(paths) > 0 {
			keeper.Warn(fmt.Sprintf("the script has changed %s since it registered the undo %q, which uses the earlier value",
				strings.Join(paths, ", "), c.name))
		}
	}
}

// noteReading remembers a time for the records of undos, or replaces it while an undo runs.
func (s *session) noteReading(seconds float64) float64 {
	const most = 100
	if s.undos.due != nil {
		return s.undos.due.replayClock(seconds)
	}
	if s.undos.firstAct == "" && len(s.undos.readings) < most {
		s.undos.readings = append(s.undos.readings, seconds)
	}
	s.undos.lastReading = seconds
	return seconds
}
