package system

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/finding"
)

// askUnit prints the properties of the unit $1. is-enabled reads the disk, while UnitFileState is as of the last reload.
// With $2, it lists the units that start this one, and that are enabled or run without a need to be.
const askUnit = `# ask systemd about a unit
all=$(systemctl show -p ` + unitProperties + ` "$1") || exit
printf '%s\n' "$all"
get() { printf '%s\n' "$all" | sed -n "s/^$1=//p"; }
echo "OnDisk=$(systemctl is-enabled "$(get Id)" 2>/dev/null)"
case $(get NRestarts):$(get MainPID) in [1-9]*:[1-9]*) # ps exits with 1 if the process has just ended
	echo "Age=$(ps -o etimes= -p "$(get MainPID)" 2>/dev/null || [ $? != 1 ] || echo 0)" ;;
esac
[ -n "$2" ] || exit 0
for u in $(get WantedBy) $(get RequiredBy) $(get BoundBy) $(get UpheldBy) $(get TriggeredBy); do
	case $(systemctl is-enabled -- "$u" 2>/dev/null):$(systemctl is-active -- "$u") in
	enabled:* | static:active | generated:active) echo "Starter=$u" ;;
	esac
done
`

const unitProperties = "Id,LoadState,ActiveState,SubState,UnitFileState,NeedDaemonReload,FragmentPath,Type,Restart,NRestarts," +
	"MainPID,ConditionResult,ConditionTimestampMonotonic,WantedBy,RequiredBy,BoundBy,UpheldBy,TriggeredBy"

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
		finding.Report(t, finding.Finding{Subject: a.unit(), Host: t.Host().Name, State: state, Text: a.unit() + text, Fix: fix})
	}
	starters := slices.DeleteFunc(slices.Clone(u.starters), func(name string) bool {
		return strings.HasPrefix(u.file, "enabled") && strings.HasSuffix(name, ".target") // by its own links
	})
	switch {
	case a.Enabled == nil || a.masks() || u.file == "masked":
	case !*a.Enabled && len(starters) > 0:
		report(finding.Overruled, " is started by "+strings.Join(starters, ", ")+" although it is not enabled",
			"disable what starts it, or set masked = true")
	case !*a.Enabled || a.State != "":
	case u.skipped:
		report(finding.Overruled, " was skipped at its last start, because a condition was not met", "see systemctl status "+a.unit())
	case u.active == "failed" || u.looping():
		report(finding.Failing, fmt.Sprintf(" fails: it is %s (%s)", u.active, u.sub), "see journalctl -u "+a.unit())
	}
}
