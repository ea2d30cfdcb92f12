package report

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// maintenanceHead has a line for each kind of routine work.
func (l Look) maintenanceHead(r health.Report) []string {
	u := r.Maintenance
	if u == nil || r.Unknown() {
		return nil
	}
	t := u.Totals()
	var due []string
	pinned := map[string][]string{}
	for _, n := range u.Nodes {
		if n.PinEnds {
			n.Pin += " until a working kernel is available"
		}
		if n.Pin != "" {
			pinned[n.Pin] = append(pinned[n.Pin], n.Node)
		}
		if n.Reboot != nil && n.Reboot.Due {
			due = append(due, n.Node)
		}
	}
	reboots := lowerBound(t.Reboots)
	if len(due) > 0 {
		reboots += " (" + hostList(due, 5) + ")"
	}
	lines := []string{"Updates: " + updateTotals(t), "Reboots due: " + reboots}
	shown := lists.Filter(due, func(node string) bool { return showsReboot(r, node) })
	if l.isScreen() && t.Reboots == (health.Tally{N: len(shown)}) {
		lines = lines[:1]
	}
	for _, kernel := range slices.Sorted(maps.Keys(pinned)) {
		lines = append(lines, "Pinned kernel: "+Clean(kernel)+" ("+hostList(pinned[kernel], 5)+")")
	}
	lines = append(lines, l.rejectedLines(u.Rejected)...)
	if b := u.Backups; b.Error != "" {
		lines = append(lines, "Backups: unknown, "+Clean(b.Error))
	} else if r.Guests.Total > 0 {
		line := fmt.Sprintf("Backups: %d current", b.Current)
		for i, n := range []int{b.Missing(), b.Running, len(b.Unknown)} {
			if n > 0 {
				line += fmt.Sprintf(", %d %s", n, []string{"missing", "unfinished", "unknown"}[i])
			}
		}
		if u.Recovery.Encrypted {
			line += "; keep the backup encryption key outside the cluster"
		}
		lines = append(lines, line)
	}
	if l.isScreen() && u.Recovery.Error == "" { // a finding reports a guest that cannot be restored, and anything that expires soon
		return lines
	}
	if r.Guests.Total > 0 {
		lines = append(lines, "Recovery: "+recoveryLine(u.Recovery, templatesOf(r)))
	}
	return append(lines, "Certificates: "+firstEnd(u, "certificate"), "Subscriptions: "+firstEnd(u, "subscription"))
}

// fewVersions is how many blocked versions are named without -v.
const fewVersions = 3

// rejectedLines has a paragraph for each run that has rolled back package versions.
func (l Look) rejectedLines(all []health.Rejected) (lines []string) {
	versions, nodes := map[string][]string{}, map[string][]string{}
	for _, r := range all {
		by := ""
		if r.Cluster != "" {
			by += " on " + r.Cluster
		}
		if r.Run != "" {
			by += " by run " + r.Run
		}
		versions[by] = append(versions[by], r.Package+"="+r.Version)
		nodes[by] = lists.AppendNew(nodes[by], r.InstalledOn...)
	}
	for _, by := range slices.Sorted(maps.Keys(versions)) {
		n := len(versions[by])
		line := fmt.Sprintf("%d package versions were rolled back%s and are blocked", n, by)
		if n == 1 {
			line = "1 package version was rolled back" + by + " and is blocked"
		}
		if n <= fewVersions || l.Whole {
			line += ": " + strings.Join(versions[by], ", ")
		} else {
			line += " (-v lists them)"
		}
		if len(nodes[by]) > 0 {
			line += ". Still in use on " + hostList(nodes[by], 5)
		}
		line += ". Newer versions will be installed. To install a blocked version, list it in the allow_rejected argument."
		lines = append(lines, l.beside("Blocked versions: ", plain, line)...)
	}
	return lines
}

func recoveryLine(r health.Recovery, templates int) string {
	if r.Error != "" {
		return "unknown, " + Clean(r.Error)
	}
	total := r.Recoverable + len(r.Unrecoverable) + len(r.Unknown)
	all := Count(total, "guest")
	if templates > 0 {
		all = fmt.Sprintf("%d guests and templates", total)
	}
	line := fmt.Sprintf("%d of %s can be restored from backups", r.Recoverable, all)
	if len(r.Unknown) > 0 {
		line += fmt.Sprintf(", %d unknown", len(r.Unknown))
	}
	if p := r.Oldest; p != nil {
		age := fmt.Sprintf("%.0fd", math.Ceil(p.Age.Hours()/24))
		if p.Age < time.Hour {
			age = fmt.Sprintf("%dm", int(p.Age.Minutes())+1)
		} else if p.Age < 72*time.Hour {
			age = fmt.Sprintf("%.0fh", math.Ceil(p.Age.Hours()))
		}
		line += fmt.Sprintf("; up to %s of data would be lost (%s %s)", age, p.Type, Clean(p.Guest))
	}
	return line
}

func lowerBound(t health.Tally) string {
	switch {
	case t.N == 0 && t.Partial:
		return "unknown"
	case t.N == 0:
		return "none"
	case t.Partial:
		return fmt.Sprintf("%d+", t.N)
	}
	return strconv.Itoa(t.N)
}

func updateTotals(t health.Totals) string {
	text := lowerBound(t.Updates)
	// Only Debian marks its security fixes, so "none" would be wrong while a kernel of Proxmox VE waits.
	if t.Updates.N > 0 && t.Security != (health.Tally{}) {
		text += " (security: " + lowerBound(t.Security) + ")"
	}
	switch {
	case t.ListsAge < 0:
		return text
	case t.ListsAge < time.Minute:
		return text + ", lists refreshed just now"
	}
	return text + ", lists refreshed " + listsAge(t.ListsAge) + " ago"
}

func listsAge(age time.Duration) string {
	switch hours := int(age.Hours()); {
	case hours == 0:
		return fmt.Sprintf("%dm", int(age.Minutes()))
	case hours < 48:
		return fmt.Sprintf("%dh", hours)
	default:
		return fmt.Sprintf("%dd", hours/24)
	}
}

func firstEnd(u *health.Maintenance, kind string) string {
	var ends []time.Time
	var inactive, unknown int
	for _, e := range u.Expiries {
		switch {
		case e.Kind != kind:
		case e.Status != "" && e.Status != "active":
			inactive++
		case e.Ends.IsZero():
			unknown++
		default:
			ends = append(ends, e.Ends)
		}
	}
	var parts []string
	if len(ends) > 0 {
		parts = append(parts, fmt.Sprintf("%d, the first expires %s", len(ends), slices.MinFunc(ends, time.Time.Compare).Format(time.DateOnly)))
	}
	if inactive > 0 {
		parts = append(parts, fmt.Sprintf("%d not active", inactive))
	}
	if unknown > 0 {
		parts = append(parts, fmt.Sprintf("%d unknown", unknown))
	}
	return cmp.Or(strings.Join(parts, "; "), "none")
}

// nodeUpdates is a node's cell in the table; empty if it is up to date.
func nodeUpdates(u *health.Maintenance, node string) cell {
	if u == nil {
		return cell{}
	}
	for _, n := range u.Nodes {
		if up := n.Updates; n.Node == node && up != nil {
			if up.Incomplete == "" {
				return number(len(up.Packages))
			}
			return cell{lowerBound(health.Tally{N: len(up.Packages), Partial: true}), caution}
		}
	}
	return cell{"unknown", caution}
}

func dueFindings(u *health.Maintenance) []pve.Finding {
	if u == nil {
		return nil
	}
	return mergedFindings(unaccepted(u.Findings))
}

// mergedFindings shows what several nodes or guests have in common once.
func mergedFindings(findings []pve.Finding) (merged []pve.Finding) {
	key := func(f pve.Finding) [2]string { return [2]string{cmp.Or(f.Group, f.Saw), f.Accepted} }
	alike := map[[2]string][]pve.Finding{}
	for _, f := range findings {
		if alike[key(f)] == nil {
			merged = append(merged, f)
		}
		alike[key(f)] = append(alike[key(f)], f)
	}
	for i, f := range merged {
		column := func(of func(pve.Finding) string) []string { return slices.Compact(lists.Map(alike[key(f)], of)) }
		merged[i].Node = hostList(column(func(f pve.Finding) string { return f.Node }), 5)
		merged[i].Name = humanize.Few(column(func(f pve.Finding) string { return f.Name }), 5)
		if f.Group != "" {
			merged[i].Saw = f.Group + ": " + humanize.Few(column(func(f pve.Finding) string { return f.Subject }), 5)
		}
	}
	return merged
}
