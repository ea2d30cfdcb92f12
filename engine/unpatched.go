package engine

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A machine that cannot be patched stops no task, because the other machines need their updates. The run fails at its end instead.

// unpatchedLog has the machines whose latest row is "not patched", for a problem that the site has not accepted.
type unpatchedLog struct {
	mu   sync.Mutex
	rows []module.PatchedGuest
}

// add is given the records that tasks report.
func (l *unpatchedLog) add(record module.Record) {
	row, ok := record.(module.PatchedGuest)
	if !ok {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows = slices.DeleteFunc(l.rows, func(earlier module.PatchedGuest) bool { return earlier.Guest == row.Guest })
	if row.Result == module.PatchNotPatched && !row.Accepted {
		l.rows = append(l.rows, row)
	}
}

// failure is nil if there is no such machine.
func (l *unpatchedLog) failure() *RunError {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.rows) == 0 {
		return nil
	}
	names, verb := lists.Map(l.rows, func(row module.PatchedGuest) string { return row.Guest }), "are"
	if len(names) == 1 {
		verb = "is"
	}
	return &RunError{Status: event.Failed, partly: true, Reason: fmt.Sprintf("%s %s not patched", humanize.Few(names, 6), verb)}
}

func areTasksDone(err error) bool {
	ended, ok := errors.AsType[*RunError](err)
	return ok && ended.tasksDone
}
