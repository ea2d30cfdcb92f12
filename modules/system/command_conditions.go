package system

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// conditions judge the result of a command or script. omitempty keeps the digests that older versions have stored.
type conditions struct {
	FailedWhen  *traits.Condition `hcl:"failed_when,optional" json:",omitempty" doc:"Condition for failure, replacing ok_exit."`
	ChangedWhen *traits.Condition `hcl:"changed_when,optional" json:",omitempty" doc:"Condition for reporting a change."`
}

func (cs conditions) useOutput() bool {
	return cs.FailedWhen.ReadsOutput() || cs.ChangedWhen.ReadsOutput()
}

// possibleSuccesses lists the exit statuses that may mean success.
func (cs conditions) possibleSuccesses(okExit []int) (statuses []int) {
	if cs.FailedWhen == nil {
		return okExit
	}
	for exit := range 128 { // higher ones stand for signals
		if hasFailed, err := cs.FailedWhen.Holds(traits.CommandResult{Exit: exit}, true); cs.FailedWhen.UsesOutput || (err == nil && !hasFailed) {
			statuses = append(statuses, exit)
		}
	}
	return statuses
}

// judge returns the failure of a command, and tells the target if the command does not count as a change.
func (cs conditions) judge(t module.Target, r transport.Result, name string, okExit []int) error {
	if r.Dropped > 0 && cs.useOutput() {
		return errors.New("the command's output is too large for failed_when or changed_when; filter the output")
	}
	result := traits.CommandResult{Exit: r.Exit, Stdout: r.Out(), Stderr: strings.TrimRight(string(r.Stderr), "\r\n")}
	changed, changedErr := cs.ChangedWhen.Holds(result, true)
	if changedErr == nil && !changed {
		t.Output().ReportUnchanged()
	}
	hasFailed, err := cs.FailedWhen.Holds(result, !slices.Contains(okExit, r.Exit))
	exit := &transport.ExitError{Command: name, Exit: r.Exit, Stdout: string(r.Stdout), Stderr: string(r.Stderr)}
	switch {
	case err != nil:
		return fmt.Errorf("%w\n%w", err, exit)
	case !hasFailed:
		return changedErr
	case cs.FailedWhen == nil:
		return failed(r, name)
	}
	return fmt.Errorf("failed_when is true: %w", exit)
}
