package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
)

// Exit codes. Help texts, docs and the classification below all read this one table.
const (
	exitOK          = engine.ExitDone
	exitFailed      = engine.ExitFailed
	exitChanges     = engine.ExitChanges
	exitInvalid     = engine.ExitInvalid
	exitUnreachable = engine.ExitUnreachable
	exitPartly      = engine.ExitPartly
	exitRefused     = engine.ExitRefused
	exitLeft        = engine.ExitLeft
	exitRestarting  = engine.ExitRestarting
	exitInterrupted = engine.ExitInterrupted
)

// exitCodes says what each code means.
var exitCodes = []struct {
	code int
	text string
}{
	{exitOK, "done, or nothing to do"},
	{exitFailed, "failed; no change was completed"},
	{exitChanges, "changes are pending (plan --detailed-exitcode, run --check, drift, status --updates)"},
	{exitInvalid, "invalid files or arguments; no host was contacted"},
	{exitUnreachable, "a host could not be reached; nothing was changed"},
	{exitPartly, "partly done: some changes were made before the run stopped"},
	{exitRefused, "refused by a safety check: continuing is unsafe, or its safety cannot be verified"},
	{exitLeft, "no error, but a node is out of service or a temporary change is in place"},
	{exitRestarting, "the run reboots this machine, and continues automatically afterwards"},
	{exitInterrupted, "interrupted"},
}

// exitMeaning is what a code means, for when nothing better can be said.
func exitMeaning(code int) string {
	for _, known := range exitCodes {
		if known.code == code {
			return known.text
		}
	}
	return fmt.Sprintf("exit %d", code)
}

// exitHelp is the section of a help text that lists the codes of a command, or all codes if none is given.
func exitHelp(codes ...int) string {
	var b strings.Builder
	b.WriteString("Exit status:\n")
	for _, known := range exitCodes {
		if len(codes) == 0 || slices.Contains(codes, known.code) {
			fmt.Fprintf(&b, "  %-4d %s\n", known.code, known.text)
		}
	}
	return strings.TrimRight(b.String(), "\n")
}

// Commands classify their errors as the controller does.
func invalid(format string, args ...any) error { return controller.Invalid(format, args...) }
func exitWith(code int) error                  { return controller.Exit(code) }
func exitCode(err error) int                   { return controller.ExitCode(err) }
