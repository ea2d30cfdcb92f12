package patch

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
)

// ownUnit runs the installation.
const ownUnit = "pxrun-upgrade"

// Services are a machine's services, by name. They can be stored as JSON.
type Services map[string]Service

// Phase is what a service does.
type Phase string

// The phases. A service that is not listed is Stopped.
const (
	Stopped Phase = ""
	// Active includes a one-shot unit that remains active.
	Active Phase = "active"
	// Starting includes a queued start, and a stop that is not finished.
	Starting Phase = "starting"
	// Restarting means that the service has ended, and waits for its automatic restart.
	Restarting Phase = "restarting"
	Failed     Phase = "failed"
	// Removed means that the service has stopped, and its unit is missing or masked.
	Removed Phase = "removed"
)

// Service is the state of a service of systemd or OpenRC.
type Service struct {
	Phase Phase `json:"phase,omitempty"`
	// Instance changes with the main process or the invocation.
	Instance string `json:"instance,omitempty"`
	// Restarts counts automatic restarts. A start by hand or by a package's script resets it.
	Restarts int `json:"restarts,omitempty"`
	// Loops says that the service has often restarted, and last did so within a minute.
	Loops bool `json:"loops,omitempty"`
	// OnDemand says that the service may exit when it is idle, as PackageKit and the job of a timer do.
	OnDemand bool `json:"on_demand,omitempty"`
	// Enabled says that the admin wants the service at each boot. Wanted says that a generator or another unit does.
	Enabled bool `json:"enabled,omitempty"`
	Wanted  bool `json:"wanted,omitempty"`
	// Skipped says that a condition of a one-shot unit does not hold, as after a first boot.
	Skipped bool     `json:"skipped,omitempty"`
	Aliases []string `json:"aliases,omitempty"`
}

func parseServices(init, text string, at time.Time) Services {
	if init == "openrc" {
		return parseOpenRC(text)
	}
	all := Services{}
	for _, unit := range pve.ParseUnitProperties(text) {
		if id := unit["Id"]; id != "" && id != ownUnit+".service" {
			all[id] = parseUnit(unit, at)
		}
	}
	return all
}

// parseUnit also reads the baselines of older releases, which have only Id, SubState, NRestarts, UnitFileState, Type and TriggeredBy.
func parseUnit(unit map[string]string, at time.Time) Service {
	file := unit["UnitFileState"]
	s := Service{
		Phase: phaseOf(unit), Instance: unit["MainPID"] + "/" + unit["InvocationID"],
		OnDemand: unit["TriggeredBy"] != "" || unit["Type"] == "dbus" || file == "static" || file == "transient",
		Enabled:  file == "enabled", Wanted: unit["WantedBy"] != "", Skipped: unit["Type"] == "oneshot" && unit["ConditionResult"] == "no",
		Aliases: slices.DeleteFunc(strings.Fields(unit["Names"]), func(name string) bool { return name == unit["Id"] }),
	}
	s.Restarts, _ = strconv.Atoi(unit["NRestarts"])
	since, err := time.Parse("Mon 2006-01-02 15:04:05 MST", unit["ActiveEnterTimestamp"])
	s.Loops = s.Restarts >= 3 && err == nil && at.Sub(since) < time.Minute
	return s
}

func phaseOf(unit map[string]string) Phase {
	switch sub := unit["SubState"]; {
	case strings.Contains(sub, "auto-restart"):
		return Restarting
	case sub == "running", sub == "exited", strings.HasPrefix(sub, "reload"), unit["ActiveState"] == "active":
		return Active
	case sub != "dead" && sub != "failed" && unit["ActiveState"] != "inactive", unit["Job"] != "" && unit["Job"] != "0":
		return Starting
	case unit["LoadState"] == "not-found", unit["LoadState"] == "masked":
		return Removed
	case sub == "failed":
		return Failed
	}
	return Stopped
}

// openRCService matches " sshd   [  started  ]" and, for a supervised service, " web   [  started 00:01:05 (2) ]".
var openRCService = lazy.Compile(`^ (\S+)\s+\[\s*([a-z]+)(?: (.*?) \((\d+)\))?\s*\]`)

var openRCPhases = map[string]Phase{
	"started": Active, "starting": Starting, "stopping": Starting, "inactive": Starting, "scheduled": Starting,
	"crashed": Failed, "failed": Failed, "unsupervised": Failed,
}

// parseOpenRC reads the output of rc-status --all.
func parseOpenRC(text string) Services {
	all, isEnabled := Services{}, false
	for line := range strings.Lines(text) {
		m := openRCService.FindStringSubmatch(line)
		if m == nil {
			isEnabled = strings.HasPrefix(line, "Runlevel: ")
			continue
		}
		s := Service{Phase: openRCPhases[m[2]], Enabled: isEnabled || all[m[1]].Enabled}
		s.Restarts, _ = strconv.Atoi(m[4])
		s.Loops = s.Restarts >= 3 && strings.HasPrefix(m[3], "00:00:")
		all[m[1]] = s
	}
	return all
}

// find returns a service by its name or an alias, with its present name.
func (all Services) find(name string) (string, Service) {
	if s, found := all[name]; found {
		return name, s
	}
	for other, s := range all {
		if slices.Contains(s.Aliases, name) {
			return other, s
		}
	}
	return name, Service{}
}
