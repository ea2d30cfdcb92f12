package ha

import "github.com/pxrun/pxrun/internal/pve"

// Package is the Debian package of the HA stack.
const Package = "pve-ha-manager"

// The systemd units of the HA stack.
const (
	UnitCRM      = "pve-ha-crm"
	UnitLRM      = "pve-ha-lrm"
	UnitWatchdog = "watchdog-mux"
)

var (
	// Purge makes `ha-manager remove` also remove the guest from its rules (Config.pm, delete_service_from_config).
	Purge = pve.Feature{Package: Package, Since: "5.0.7"}
	// CountsAllGuests makes every scheduler count running guests that are not under HA (Manager.pm, recompute_online_node_usage).
	CountsAllGuests = pve.Feature{Package: Package, Since: "5.1.2"}
	// OwnRebalance is the option auto-rebalance of a resource. pve-manager offers it since 9.1.13, and requires this
	// version since 9.1.14.
	OwnRebalance = pve.Feature{Package: Package, Since: "5.2.3"}
	// NegativeNodes is negative node affinity (debian/control of pve-manager 9.2.11 requires this version for it).
	NegativeNodes = pve.Feature{Package: Package, Since: "5.2.5"}
)
