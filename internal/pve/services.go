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
	state := s.Units[unit].Enabled
	return strings.HasPrefix(unit, "pve-ha-") && (state == "disabled" || state == "masked")
}
