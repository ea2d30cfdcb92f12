package testbench

import (
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/lua/luatest"
)

// listener gathers from a run's events what tests ask about.
type listener struct {
	mu       sync.Mutex
	planning bool // the command only plans
	changes  []string
	readings []luatest.Reading
}

func (l *listener) hear(e event.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch b := e.Body.(type) {
	case event.RunStarted:
		l.planning = b.Command == "plan"
	case event.StepPlanned:
		if l.planning {
			for _, c := range b.Changes {
				l.changes = append(l.changes, c.Host+": "+c.Summary)
			}
		}
	case module.Reading:
		l.readings = append(l.readings, luatest.Reading{Host: e.Host, Gate: b.Gate, Saw: b.Saw, Open: b.OK})
	case event.RunDone:
		for _, step := range b.Summary.Steps {
			for _, h := range step.Hosts {
				for _, done := range h.Done {
					l.changes = append(l.changes, h.Host+": "+done)
				}
			}
		}
	}
}

// outcome is how the command ended.
func (l *listener) outcome(exit int, output string) luatest.Outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	return luatest.Outcome{Exit: exit, Output: output, Changes: l.changes, Readings: l.readings}
}
