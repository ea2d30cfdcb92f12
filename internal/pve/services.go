package pve

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// ExpectedServices are those that must run on a node of a cluster. conf is nil for a node that is in none.
func ExpectedServices(conf *CorosyncConf) []string {
	switch {
	case conf == nil:
		return lists.Without(Services, "corosync")
	case conf.Device != nil:
		return append(slices.Clone(Services), "corosync-qdevice")
	}
	return Services
}

// IsDown reports whether the node has a unit, and that unit does not run.
func (s NodeState) IsDown(unit string) bool {
	return s.Units[unit].Installed() && !s.Units[unit].Running()
}

// IsSwitchedOff reports whether a unit is disabled or masked, and so does not start at the next boot.
func (u Unit) IsSwitchedOff() bool { return u.Enabled == "disabled" || u.Enabled == "masked" }

// ServiceFindings has a finding for each of the units that does not run on the node. Its Subject is the unit.
func (s NodeState) ServiceFindings(units []string) (found []Finding) {
	for _, unit := range units {
		if s.Units[unit].Running() {
			continue
		}
		f := Finding{
			Severity: Critical, Node: s.Host, Check: "services", Subject: unit, Fault: ForeseenIfOff(UnitProblem(s.Host, unit), s, unit),
			Saw: unit + " is not running", Brief: unit + " not running on " + s.Host,
			Look: "systemctl status " + unit, Remedy: s.startCommands(unit),
		}
		if s.Units[unit].Load == "not-found" {
			f.Saw, f.Remedy = unit+" is not installed", "install the package of the service"
		}
		if s.haSwitchedOff(unit) {
			f.Severity = Warning // with guests under HA, the check of HA is critical
		}
		found = append(found, f)
	}
	return found
}

// startCommands starts a unit, and undoes what keeps it from starting now or at the next boot.
func (s NodeState) startCommands(unit string) string {
	switch s.Units[unit].Enabled {
	case "masked":
		return "systemctl unmask " + unit + "; systemctl enable --now " + unit
	case "disabled":
		return "systemctl enable --now " + unit
	}
	return "systemctl start " + unit
}

// haSwitchedOff reports whether a unit belongs to HA and was disabled on purpose. watchdog-mux is started by the other two.
func (s NodeState) haSwitchedOff(unit string) bool {
	if unit == "watchdog-mux" {
		unit = "pve-ha-lrm"
	}
	return strings.HasPrefix(unit, "pve-ha-") && s.Units[unit].IsSwitchedOff()
}

// FailedUnitFinding describes a unit that systemd lists as failed.
func FailedUnitFinding(node, unit string) Finding {
	return Finding{
		Severity: Warning, Node: node, Check: "units", Fault: UnitProblem(node, unit), Saw: "failed: " + unit, Look: "systemctl status " + unit,
		Remedy: "fix the cause, then restart the unit (systemctl restart) or clear its failed state (systemctl reset-failed)",
	}
}
