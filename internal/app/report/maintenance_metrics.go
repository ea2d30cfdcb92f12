package report

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/pve/health"
)

// addMaintenance leaves out what is unknown, and says so in upkeep_complete.
func (m *metrics) addMaintenance(u *health.Maintenance) {
	t := u.Totals()
	topics := map[string]health.Tally{"updates": t.Updates, "reboots": t.Reboots, "backups": t.Backups, "certificates": t.Certificates, "subscriptions": t.Subscriptions}
	topics["recovery"] = t.Unrecoverable
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		m.set("upkeep_complete", "Whether all data for a maintenance topic could be read.", truth(!topics[topic].Partial), "topic", topic)
	}
	for _, n := range u.Nodes {
		if n.Reboot != nil {
			m.set("node_reboot_due", "Whether a kernel, microcode or library update requires a reboot.", truth(n.Reboot.Due), "node", n.Node)
		}
		if n.Updates != nil {
			m.updates(n.Node, n.Updates)
		}
	}
	for _, e := range u.Expiries {
		labels := []string{"node", e.Node}
		if e.Name != "" {
			labels = append(labels, "file", e.Name)
		}
		if !e.Ends.IsZero() {
			m.set(e.Kind+"_expiry_timestamp_seconds", "When the "+e.Kind+" expires.", float64(e.Ends.Unix()), labels...)
		}
		if e.Status != "" {
			m.set("subscription_active", "Whether the subscription is active.", truth(e.Status == "active"), labels...)
		}
	}
	if b := u.Backups; b.Error == "" {
		states := map[string]int{
			"current": b.Current, "running": b.Running, "uncovered": len(b.Uncovered), "failed": len(b.Failed), "overdue": len(b.Overdue), "never": len(b.Never), "unknown": len(b.Unknown),
		}
		for _, state := range slices.Sorted(maps.Keys(states)) {
			m.set("backup_guests", "Number of guests, grouped by the state of their last backup.", float64(states[state]), "state", state)
		}
	}
	if u.Recovery.Error == "" {
		m.recovery(u.Recovery)
	}
}

func (m *metrics) recovery(r health.Recovery) {
	const help = "Number of guests that can or cannot be restored after a loss of the cluster."
	m.set("recovery_guests", help, float64(r.Recoverable), "state", "recoverable")
	m.set("recovery_guests", help, float64(len(r.Unknown)), "state", "unknown")
	m.set("recovery_guests", help, float64(len(r.Unrecoverable)), "state", "unrecoverable")
	m.set("recovery_partial_guests", "Number of recoverable guests with a disk that is not backed up.", float64(len(r.LeftOut)))
	m.set("recovery_open", "Whether a disaster recovery still needs to be confirmed as complete.", truth(r.Open))
	if r.Oldest != nil {
		m.set("recovery_point_age_seconds", "Age of the oldest backup that a recovery would restore.", r.Oldest.Age.Seconds())
	}
}

func (m *metrics) updates(node string, up *health.Updates) {
	if len(up.Packages) > 0 || up.Incomplete == "" {
		m.set("node_updates", "Number of packages that have a newer version.", float64(len(up.Packages)), "node", node)
	}
	if len(up.Security) > 0 || up.Incomplete == "" {
		m.set("node_security_updates", "Number of packages that have a security update.", float64(len(up.Security)), "node", node)
	}
	if !up.Fetched.IsZero() {
		m.set("node_package_lists_age_seconds", "Time since the package lists were fetched.", up.Age.Seconds(), "node", node)
	}
}
