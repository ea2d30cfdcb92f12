package journal

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
)

// DueHooks maps each after hook that the selected runs have left due to the run that did. A live run sees to its own hooks.
func (s *Store) DueHooks(selected func(Meta) bool) (map[event.Owed]string, error) {
	runs, err := s.List()
	if err != nil {
		return nil, err
	}
	due, newest := map[event.Owed]string{}, map[event.Owed]time.Time{}
	for _, run := range slices.Backward(runs) {
		if !selected(run.Meta) {
			continue
		}
		left, err := s.leftBy(run.ID)
		if err != nil {
			return nil, err
		}
		for _, hook := range left.Hooks {
			key := event.Owed{Step: hook.Step, Host: hook.Host}
			if hook.At.Before(newest[key]) { // an older run was resumed later
				continue
			}
			newest[key] = hook.At
			if hook.Due && run.State != Running {
				due[key] = run.ID
			} else {
				delete(due, key)
			}
		}
	}
	return due, nil
}
