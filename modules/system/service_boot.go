package system

import (
	_ "embed"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/finding"
)

// askUnit prints the properties of the unit $1. is-enabled reads the disk, while UnitFileState is as of the last reload.
// With $2 "starters", it lists the units that start this one, and that are enabled or run without a need to be. With
// "needs", it lists those that this one requires and that cannot be loaded.
var askUnit = shellfile.Fill(askUnitFile, "properties", unitProperties) + "\n"

//go:embed service_ask.sh
var askUnitFile string

const unitProperties = "Id,LoadState,ActiveState,SubState,UnitFileState,NeedDaemonReload,FragmentPath,Type,Restart,NRestarts," +
	"MainPID,ConditionResult,ConditionTimestampMonotonic,WantedBy,RequiredBy,BoundBy,UpheldBy,TriggeredBy,Requires"

// steadySeconds is how long a program that systemd has restarted must run to count as started.
const steadySeconds = 60

// looping reports whether systemd starts the unit again and again.
func (u unitState) looping() bool {
	young := u.active == "activating" || u.active == "active" && u.age < steadySeconds
	return strings.HasPrefix(u.sub, "auto-restart") || u.restarts > 0 && young
}

// reportBoot says where the next boot will not do what enabled declares, although the unit's links are right.
func (a serviceArgs) reportBoot(t module.Target, u unitState) {
	report := func(state finding.State, text, fix string) {
		t.Output().Found(finding.Finding{Subject: a.unit(), Host: t.Host().Name, State: state, Text: a.unit() + text, Fix: fix})
	}
	if (a.State == "started" || a.Enabled != nil && *a.Enabled) && !strings.HasSuffix(a.unit(), ".service") {
		t.Output().Intended("the start by "+a.unit(), t.Host().Name) // a timer or socket is on in order to start its service
	}
	switch {
	case a.Enabled == nil || a.masks() || u.file == "masked":
	case !*a.Enabled:
		a.reportStarters(t, u)
	case u.load == "bad-setting" && !u.reload:
		report(finding.Failing, " cannot start at boot: its file has an error", "see systemctl status "+a.unit())
	case len(u.lacks) > 0 && !u.reload:
		report(finding.Failing, " cannot start at boot: it requires "+strings.Join(u.lacks, ", "), "install, unmask or repair the required units")
	case a.State != "":
	case u.skipped:
		report(finding.Overruled, " was skipped at its last start, because a condition was not met", "see systemctl status "+a.unit())
	case u.active == "failed" || u.looping():
		report(finding.Failing, fmt.Sprintf(" is failing: it is %s (%s)", u.active, u.sub), "see journalctl -u "+a.unit())
	}
}

// reportStarters says what starts a unit that is declared as not enabled.
func (a serviceArgs) reportStarters(t module.Target, u unitState) {
	for _, name := range u.starters {
		if !strings.HasPrefix(u.file, "enabled") || !strings.HasSuffix(name, ".target") { // else by its own links
			t.Output().Found(finding.Finding{
				Subject: "the start by " + name, Host: t.Host().Name, State: finding.Overruled,
				Text: a.unit() + " is started by " + name + " although it is not enabled", Fix: "disable the unit that starts it, or set masked = true",
			})
		}
	}
}
