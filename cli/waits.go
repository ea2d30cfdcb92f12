package cli

import (
	"slices"

	"github.com/pxrun/pxrun/cli/internal/output"
)

// commandsThatWait may wait for hosts or locks outside the report of a run. The other commands are local, are idle by
// design, or lend the terminal to another program.
var commandsThatWait = []string{
	"apply", "approve", "doctor", "drift", "exec", "import", "init", "maintenance", "plan", "rehearse", "release", "report", "resume",
	"run", "runs", "runs cancel", "runs list", "runs show", "snapshot", "status", "gate", "notify test",
	"schedule approve", "schedule check", "schedule list", "schedule plan", "schedule pause", "schedule resume",
}

// announceWaits starts the notices that say what the command is waiting for. Code that takes over the screen closes them.
func (a *app) announceWaits() {
	isProcess := a.SurviveBrokenPipe != nil && a.practice == nil // other streams must not be written from a timer
	if !isProcess || a.global.json || a.global.quiet || !slices.Contains(commandsThatWait, a.command) {
		return
	}
	var columns func() int
	if a.OutTerminal && a.ErrTerminal && a.Env("TERM") != "dumb" {
		columns = a.Width
	}
	a.console.waits = output.NewWaits(a.Err, columns)
	a.Out = a.console.waits.Stream(a.Out)
	a.Err = a.console.waits.Stream(a.Err)
}
