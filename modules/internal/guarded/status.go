package guarded

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The states of a guard that pxrun acts on.
const (
	armed     = "armed"     // it waits to make the change
	active    = "active"    // the change is in effect and waits for its confirmation
	reverting = "reverting" // it has given the change up
	kept      = "kept"
	reverted  = "reverted"
	refused   = "refused" // nothing was changed
	failed    = "failed"  // the old files are back, and Restore has failed
)

// Status is what a node's guard says of its trial. The zero value is that of a node without one.
type Status struct {
	Name, Run, State string
	// Open says that the guard has not finished. Within is then its time limit.
	Open   bool
	Within time.Duration
	// Seen says that the run has learned the outcome.
	Seen bool
	// Why is the reason of a revert.
	Why string
	// Edited are the saved copies of files that somebody edited during the trial, and that the revert replaced.
	Edited []string
	// Left are the differences from the snapshot that the revert has left, and that are still there.
	Left []string
	// Log is the end of what the trial's commands printed.
	Log []string
}

// Probe reads the open trial of a node, or else its last one, for ParseStatus.
func Probe() transport.Command {
	return transport.Command{Script: `# read the state of the last guarded change
for d in ` + root + `/open ` + root + `/last; do if [ -e "$d/guard" ]; then exec sh "$d/guard" status; fi; done`}
}

// ParseStatus reads the output of Probe.
func ParseStatus(out []byte) Status {
	var s Status
	for line := range strings.Lines(string(out)) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), " "); key {
		case "open":
			seconds, _ := strconv.Atoi(value) // without a number nobody waits for it
			s.Open, s.Within = true, time.Duration(seconds)*time.Second
		case "name":
			s.Name = value
		case "run":
			s.Run = value
		case "state":
			s.State = value
		case "seen":
			s.Seen = true
		case "why":
			s.Why = value
		case "edited":
			s.Edited = append(s.Edited, value)
		case "left":
			s.Left = append(s.Left, value)
		case "log":
			s.Log = append(s.Log, value)
		}
	}
	return s
}

func (s Status) givenUp() bool {
	return s.State == reverting || s.State == reverted || s.State == refused || s.State == failed
}

func (s Status) over() bool { return !s.Open && (s.State == kept || s.givenUp()) }

// reason is Why, with what the commands printed.
func (s Status) reason() string {
	if len(s.Log) == 0 {
		return s.Why
	}
	return s.Why + " (" + strings.Join(s.Log, "; ") + ")"
}

// Check is for plans, before they read a file that a trial replaces. It waits for the end of an open trial, refuses if that does
// not come, and warns of a revert that its run did not live to report.
func Check(ctx context.Context, t module.Target, node string) error {
	var s Status
	look := func(ctx context.Context) error {
		r, err := members.Exec(ctx, t, node, Probe())
		if err == nil {
			s = ParseStatus(r.Stdout)
		}
		return err
	}
	if err := look(ctx); err != nil {
		return err
	}
	if s.Open {
		err := t.WaitFor(ctx, module.Condition{
			Name: node + " has kept or reverted the change of run " + s.Run, Timeout: s.Within + revertTime/2,
			Check: func(ctx context.Context) error {
				t.Outside().Reconnect(node, "") // the revert may take the connection's address away
				ctx, cancel := context.WithTimeout(ctx, loginTime)
				defer cancel()
				if err := look(ctx); err != nil || !s.Open {
					return err
				}
				return fmt.Errorf("its guard is %s", s.State)
			},
		})
		if ctx.Err() != nil {
			return err
		}
	}
	return s.report(t, node)
}

func (s Status) report(t module.Target, node string) error {
	what := fmt.Sprintf("the %s change of run %s", s.Name, s.Run)
	switch {
	case s.Open:
		return &module.Refusal{
			Host: node, Gate: "start a guarded change", Saw: what + " is neither confirmed nor reverted",
			Want: "no unfinished change", Look: "sh " + root + "/open/guard status",
			Fix: "restore quorum if it is lost, then run on the node: sh " + root + "/open/guard revert",
		}
	case len(s.Left) > 0:
		t.Warn(node, what+" was reverted ("+s.Why+"), but the previous state was not fully restored: "+strings.Join(s.Left, "; "))
	case s.Seen:
	case s.State == reverted:
		t.Warn(node, what+" was reverted: "+s.reason())
	case s.State == failed:
		t.Warn(node, what+" was reverted, but the old files could not be activated: "+s.reason())
	}
	return nil
}

// output runs a command that must succeed.
func output(ctx context.Context, conn transport.Conn, c transport.Command) ([]byte, error) {
	result, err := conn.Run(ctx, c)
	if err != nil {
		return nil, err
	}
	return result.Stdout, result.Err(c)
}
