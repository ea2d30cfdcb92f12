package guest

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// systemOf is the machine inside a guest, whether it is up or not; nil if there is none.
func (w *World) systemOf(id int) *machine.Machine {
	w.mu.Lock()
	find, name := w.find, w.systems[id]
	w.mu.Unlock()
	if name == "" || find == nil {
		return nil
	}
	return find(name)
}

// switchSystem gives the machine inside a guest power for as long as a process of that guest exists on any node.
func (w *World) switchSystem(id int) {
	m := w.systemOf(id)
	if m == nil {
		return
	}
	switch name := m.Name(); {
	case w.Host(name) != nil: // a node that only lends its programs
	case w.carriesSystemOf(id):
		m.PowerOn()
	default:
		m.PowerOff()
	}
}

// carriesSystemOf reports whether a guest has a process, or another guest with the same machine inside.
func (w *World) carriesSystemOf(id int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.hosts {
		for other := range h.running {
			if w.systems[other] == w.systems[id] {
				return true
			}
		}
	}
	return false
}

// awaitSystem waits while the machine inside a guest boots. A real container runs commands as soon as it has started.
func (w *World) awaitSystem(ctx context.Context, id int) {
	m := w.systemOf(id)
	for m != nil && m.Powered() && !m.Up() {
		if m.Clock().Sleep(ctx, time.Second) != nil {
			return
		}
	}
}
