package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/fallback"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// sentNote is what pxrun writes on a node right before it asks for the restart: a run that goes on after a crash sees by it that
// the restart has happened.
type sentNote struct {
	Run    string
	BootID string // of the system that was ended
	Kernel string // that ran
	Expect string // the kernel that the next start was to take
	Later  string // the kernel of the starts after that one, which differs from Expect under a one-time pin
	At     string // seconds since 1970, by the node's clock
}

// pinNote is what pxrun writes before it pins kernels.
type pinNote struct {
	BootID   string // of the system that ran then
	Old, New string
	Before   string // what was pinned for all starts before; "" for nothing
	// Counted says that the boot loader counts the attempt. Untried says that it was never granted, or not made.
	Counted, Untried bool
}

// Notes are lines "key value", so that a shell can read them too.
const (
	notesDir = "/var/lib/pxrun"
	sentFile = pve.RestartNote
	pinsFile = kernel.FallbackNote
)

// notesProbe prints both notes, each under its own heading.
var notesProbe = transport.Command{
	Script: `for f in "$@"; do echo "# $f"; if [ -e "$f" ]; then cat "$f" || exit 1; fi; done`, Argv: []string{sentFile, pinsFile}, Timeout: 20 * time.Second,
	EmptyIf: "[ ! -e " + sentFile + " ] && [ ! -e " + pinsFile + " ]",
}

// parseNotes reads what notesProbe printed. A note without a boot id is none: it was never finished.
func parseNotes(text string) (*sentNote, *pinNote) {
	notes := map[string]map[string]string{}
	for part := range strings.SplitSeq("\n"+text, "\n# ") {
		file, lines, _ := strings.Cut(part, "\n")
		notes[file] = config.ParsePairs(lines, " ")
	}
	var sent *sentNote
	var pins *pinNote
	if n := notes[sentFile]; n["boot_id"] != "" {
		sent = &sentNote{Run: n["run"], BootID: n["boot_id"], Kernel: n["kernel"], Expect: n["expect"], Later: n["later"], At: n["at"]}
	}
	if n := notes[pinsFile]; n["boot_id"] != "" && n["new"] != "" {
		pins = &pinNote{BootID: n["boot_id"], Old: n["old"], New: n["new"], Before: n["before"]}
		pins.Counted, pins.Untried = fallback.Counts(n["way"]), n["tried"] == "no"
	}
	return sent, pins
}

// sentRead reads the first note beside other things.
var sentRead = frame.Read{Name: "sent", Seconds: 10, Command: `sh -c 'echo "# ` + sentFile + `"; if [ -e ` + sentFile + ` ]; then cat ` + sentFile + `; fi'`}

// kernelOf judges whether a node that this run has restarted runs the kernel that was to come. known is false where the run has
// restarted nothing.
func kernelOf(f gates.Facts, run string) (v gates.Verdict, known bool) {
	sent, _ := parseNotes(string(f.Own.Get("sent").Text))
	i := slices.IndexFunc(f.States, func(s pve.NodeState) bool { return s.Host == f.Node })
	if sent == nil || i < 0 || f.Err != nil {
		return v, false
	}
	s := f.States[i]
	if by, since, yes := s.GoingDown(); yes && by != run {
		v = gates.Verdict{Reading: module.Reading{Gate: checkKernel, Saw: fmt.Sprintf("run %s requested a reboot %s ago, but the node has not shut down yet", by, humanize.Span(since.Round(time.Second))),
			Want: "no reboot in progress"}, Look: "cat " + sentFile + "; systemctl list-jobs"}
		return v, true
	}
	if run == "" || sent.Run != run {
		return v, false
	}
	v = gates.Verdict{Reading: module.Reading{Gate: checkKernel, Saw: "the node runs " + s.Kernel, Want: "kernel " + sent.Expect + " after a reboot", OK: true}, Look: "uname -r; proxmox-boot-tool kernel list"}
	switch {
	case s.BootID == sent.BootID:
		v.OK, v.Saw = false, "this run requested a reboot, but the node has not rebooted"
	case sent.Expect != "" && s.Kernel != sent.Expect && !major.RunsPinnedKernel(f.Own):
		v.OK, v.Fix = false, bootLoaderHelp
	}
	return v, true
}

// runOn runs a command on a host and tells what it printed last if it fails.
func runOn(ctx context.Context, t module.Target, host, what string, c transport.Command) error {
	r, err := members.Try(ctx, t, host, c)
	return failureOf(host, what, r, err)
}

// failureOf is nil if a command has succeeded.
func failureOf(host, what string, r transport.Result, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %s: %w", host, what, err)
	}
	if r.Exit != 0 {
		return errors.New(host + ": " + what + ": " + lastLine(r))
	}
	return nil
}

// lastLine is the last that a command said, of errors if it had any.
func lastLine(r transport.Result) string {
	said := strings.TrimSpace(string(r.Stderr))
	if said == "" {
		said = strings.TrimSpace(string(r.Stdout))
	}
	return said[strings.LastIndexByte(said, '\n')+1:]
}
