package moves

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// landTime is how long the state may lag behind the end of a migration's task: the config is there at once, a container
// starts afterwards.
const landTime = 2 * time.Minute

// settledLooks are how often a guest must be seen where it came from after a task that ended well before that is believed: the
// config has moved when the task ends, and the node that is asked hears of it at once.
const settledLooks = 6

// settle finds out where the guest is and what became of it. failed is what the task said.
func (m *Move) settle(ctx context.Context, t module.Target, failed error) error {
	// A task that has failed does nothing more: where the guest is now is where it stays, but a start on the target may lag.
	limit := landTime
	if failed != nil {
		limit = landTime / 4
	}
	if failed != nil && m.TaskFailed != nil {
		m.TaskFailed()
	}
	var last verdict
	same := 0
	err := t.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("%s is on %s", m.Guest, m.Target), Timeout: limit,
		Check: func(ctx context.Context) error {
			w, err := m.readRoute(ctx, t)
			if err != nil {
				return err
			}
			if now := m.judge(w); !now.unread || !last.down { // the deadline may cut a read, which then refutes nothing
				last = now
			}
			if last.final {
				same++
			}
			switch {
			case last.done || last.final && failed != nil:
				return nil //nolint:nilerr // the wait is over, and the failure is reported below
			case same >= settledLooks:
				return module.Fatal(errors.New(last.text))
			}
			return errors.New(last.text)
		},
	})
	m.DownOnTarget = last.down
	if last.down && ctx.Err() == nil {
		RecordFailedStart(t, m.Target, m.Guest, errors.Join(failed, errors.New(last.text)))
	}
	switch {
	case last.done && failed == nil:
		return nil
	case last.done:
		if paused := m.paused(ctx, t); paused != nil {
			return fmt.Errorf("%s is on %s but is not running: %w\n%w", m.Guest, m.Target, paused, failed)
		}
		t.Warn(m.Target, fmt.Sprintf("%s has migrated to %s and is running, although the migration task failed: %s", m.Guest, m.Target, FirstLine(failed)))
		return nil
	case failed != nil && last.text != "":
		return fmt.Errorf("%w\nCurrent state: %s", failed, last.text)
	case failed != nil:
		return errors.Join(failed, err)
	}
	return fmt.Errorf("the task succeeded, but: %w", err)
}

// verdict is what the state says of a move.
type verdict struct {
	done bool
	// final says that waiting will not change it once the task has ended.
	final  bool
	down   bool // on the target
	unread bool // the target did not answer
	text   string
}

// judge reads a verdict off the state.
func (m *Move) judge(s *guest.Site) verdict {
	g, there := s.Guest(m.Guest.ID)
	if !there {
		return verdict{text: m.Guest.String() + " has no config on any node"}
	}
	runsAt := func(node string) (runs, known bool) {
		n := s.Nodes[node]
		if n == nil || n.Err != nil {
			return false, false
		}
		_, runs = n.Running[g.ID]
		return runs, true
	}
	here, hereKnown := runsAt(m.Target)
	stillThere, _ := runsAt(m.Guest.Node)
	switch {
	case g.Node == m.Target && g.Lock == "migrate":
		return verdict{text: fmt.Sprintf("%s is on %s and still locked (migrate). If no migration is running: %s unlock %d on %s",
			g, m.Target, g.Kind.Tool(), g.ID, m.Target)}
	case g.Node == m.Target && !hereKnown:
		return verdict{unread: true, text: fmt.Sprintf("%s is on %s, but its state there is unknown", g, m.Target)}
	case g.Node == m.Target && m.running && !here:
		return verdict{down: true, text: fmt.Sprintf("%s is on %s but is not running there", g, m.Target)}
	case g.Node == m.Target && stillThere:
		return verdict{text: fmt.Sprintf("%s is on %s, but one of its processes is still on %s", g, m.Target, m.Guest.Node)}
	case g.Node == m.Target:
		return verdict{done: true, final: true}
	case g.Node != m.Guest.Node:
		return verdict{final: true, text: fmt.Sprintf("%s is on %s", g, g.Node)}
	case g.Lock == "migrate":
		return verdict{final: true, text: fmt.Sprintf("%s is on %s and locked (migrate). If no migration is running: "+
			"check that the guest is not running on %s (run qm status %d there; if a process remains, run qm stop %d). Then run %s unlock %d on %s",
			g, g.Node, m.Target, g.ID, g.ID, g.Kind.Tool(), g.ID, g.Node)}
	case m.running && stillThere:
		return verdict{final: true, text: fmt.Sprintf("%s runs on %s as before", g, g.Node)}
	case m.running:
		return verdict{text: fmt.Sprintf("%s is on %s but is not running. Start it there: %s start %d", g, g.Node, g.Kind.Tool(), g.ID)}
	}
	return verdict{final: true, text: fmt.Sprintf("%s is on %s as before", g, g.Node)}
}

// paused is why a machine that arrived by a failed task does not run, if it does not: it may have been left waiting.
func (m *Move) paused(ctx context.Context, t module.Target) error {
	if m.Guest.Kind != guest.VM || !m.running {
		return nil
	}
	state, err := QEMUState(ctx, t, m.Target, m.Guest.ID)
	if err == nil && state != "running" {
		return fmt.Errorf("QEMU reports the state %s (check: qm status %d --verbose; to continue: qm resume %d)", state, m.Guest.ID, m.Guest.ID)
	}
	return err
}

// QEMUState is what QEMU on a node says of a machine: running, paused, postmigrate.
func QEMUState(ctx context.Context, t module.Target, node string, id int) (string, error) {
	r, err := members.Try(ctx, t, node, transport.Command{Argv: []string{"qm", "status", strconv.Itoa(id), "--verbose"}})
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(r.Stdout)) {
		if state, ok := strings.CutPrefix(strings.TrimSpace(line), "qmpstatus:"); ok {
			return strings.TrimSpace(state), nil
		}
	}
	return "", errors.New("cannot read the VM's state")
}
