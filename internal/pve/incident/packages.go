package incident

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// installation is a package that dpkg has unpacked.
type installation struct {
	at time.Time
	// replaced is "<none>" for a new package.
	name, version, replaced string
}

// packagesScript prints the node's time zone, and dpkg's installations from a day on, which is shell text.
func packagesScript(firstDay string) string {
	return `date +%z
set --; for f in /var/log/dpkg.log.1 /var/log/dpkg.log; do [ ! -r $f ] || set -- "$@" $f; done
awk -v from="` + firstDay + `" '$1 >= from && ($3 == "install" || $3 == "upgrade")' /dev/null "$@"`
}

// earliestLocalDay is the date of a time in the westernmost time zone. dpkg's log uses the node's zone.
func earliestLocalDay(at time.Time) string {
	return at.UTC().Add(-12 * time.Hour).Format(time.DateOnly)
}

func parseInstallations(text string) []installation {
	zone, log, _ := strings.Cut(text, "\n")
	var all []installation
	for line := range strings.Lines(log) {
		words := strings.Fields(line) // day, time, action, package:architecture, old version, new version
		if len(words) != 6 {
			continue
		}
		if at, err := time.Parse(time.DateTime+" -0700", words[0]+" "+words[1]+" "+zone); err == nil {
			name, _, _ := strings.Cut(words[3], ":")
			all = append(all, installation{at: at, name: name, version: words[5], replaced: words[4]})
		}
	}
	return all
}

func (n node) installedSince(since time.Time) []installation {
	return lists.Filter(n.installed, func(i installation) bool { return !i.at.Before(since.Truncate(time.Second)) })
}

// updatedAt is when the node first got a package since a time, or else when pxrun restarted it.
func (n node) updatedAt(since time.Time) (at time.Time, updated bool) {
	if all := n.installedSince(since); len(all) > 0 {
		return all[0].at, true
	}
	return n.restart.At, n.restart.At.After(since)
}

// hadRolledBackUpdate reports whether the node had a version at some time that it has downgraded since.
func (n node) hadRolledBackUpdate(at time.Time) bool {
	// Old processes run until the downgrade restarts them, and the old kernel until the reboot.
	const restartsWithin = 5 * time.Minute
	return slices.ContainsFunc(n.installed, func(back installation) bool {
		if back.replaced == "<none>" || pve.CompareVersions(back.version, back.replaced) >= 0 || at.Sub(back.at) > restartsWithin {
			return false
		}
		update := lists.First(n.installed, func(i installation) bool { return i.name == back.name && i.version == back.replaced })
		return at.After(update.at) // An update that is older than the log has the zero time.
	})
}

// lastUpdateBefore is when the node's last series of installations before a time began.
func (n node) lastUpdateBefore(end time.Time) time.Time {
	const longestPause = 30 * time.Minute
	began := end
	for _, i := range slices.Backward(n.installed) {
		ofSeries := began.Equal(end) || began.Sub(i.at) < longestPause
		if i.at.Before(began) && ofSeries {
			began = i.at
		}
	}
	return began
}

// likelyCauses are the beginnings of the names of the packages on which guests depend most.
var likelyCauses = strings.Fields(`proxmox-kernel pve-qemu qemu lxc pve-container pve-manager corosync pve-cluster
	pve-ha zfs ifupdown openvswitch libknet ceph pve- libpve`)

func unlikeliness(name string) int {
	if i := slices.IndexFunc(likelyCauses, func(start string) bool { return strings.HasPrefix(name, start) }); i >= 0 {
		return i
	}
	return len(likelyCauses)
}

// packagesBetween lists the likeliest causes first.
func (n node) packagesBetween(since, until time.Time) []string {
	var all []string
	for _, i := range n.installedSince(since) {
		if i.at.After(until) {
			break
		}
		all = lists.AppendNew(all, i.name+" "+i.version)
	}
	slices.SortStableFunc(all, func(a, b string) int { return unlikeliness(a) - unlikeliness(b) })
	return all
}

// Updated has the nodes that got packages or were restarted by pxrun since a mark, each with its packages.
func (r Reading) Updated(since Baseline) map[string][]string {
	all := map[string][]string{}
	for _, n := range r.nodes {
		mark, marked := since.Nodes[n.host]
		if _, updated := n.updatedAt(mark.At); marked && updated {
			all[n.host] = n.packagesBetween(mark.At, n.now)
		}
	}
	return all
}

// Got says which packages a node got.
func Got(node string, packages []string) string {
	const named = 12
	switch {
	case len(packages) == 0:
		return "no packages were installed on " + node
	case len(packages) <= named:
		return "installed on " + node + ": " + strings.Join(packages, ", ")
	}
	return fmt.Sprintf("installed on %s: %s and %d more (see /var/log/dpkg.log)",
		node, strings.Join(packages[:named], ", "), len(packages)-named)
}

// Precedes reports whether an incident came before its node had finished its installations and reboots since a mark.
func (r Reading) Precedes(since Baseline, i Incident) bool {
	n, _ := search{Reading: r}.node(i.Node)
	began := since.Nodes[n.host].At
	if _, updated := n.updatedAt(began); !updated {
		return true
	}
	last := n.restart.At
	for _, one := range n.installedSince(began) {
		if one.at.After(last) {
			last = one.at
		}
	}
	if slices.Contains([]Kind{Daemon, Kernel, NIC, StorageError, Hardware}, i.Kind) { // they run until dpkg or the shutdown gets to them
		last = last.Add(time.Minute)
	}
	return !i.At.After(last) || (i.Seen && r.Report.OutOfService[n.host])
}

const waysBackScript = `for dir in ` + packages.ArchiveDir + `/*; do
	set -- "$dir"/*.deb
	if [ -e "$1" ] && [ ! -e "$dir/back" ]; then cut -d " " -f 1 "$dir/begun"; fi
done 2>/dev/null; true`

// canGoBack reports whether the node has kept old versions for what it has installed since a time.
func (n node) canGoBack(since time.Time) bool {
	const aptStart = 30 * time.Minute // at most this long before dpkg's first line
	return len(n.installedSince(since)) > 0 && slices.ContainsFunc(n.waysBack, func(word string) bool {
		at, err := strconv.ParseInt(word, 10, 64)
		return err == nil && at >= since.Add(-aptStart).Unix()
	})
}
