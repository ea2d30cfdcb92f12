package health

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
)

var (
	raidRead = read("h_raid", "cat /proc/mdstat")
	// A question would start a stopped multipathd through its socket.
	multipathRead = script("h_multipath", `command -v multipathd >/dev/null || exit 0
systemctl -q is-active multipathd || exit 0
multipathd show paths raw format "%w|%t|%T" || exit
grep -s ^/ /etc/multipath/wwids
exit 0`)
	bondsRead = script("h_bonds", `set -- /proc/net/bonding/*
[ ! -e "$1" ] || grep -hsE "^[[:space:]]*(iface|(bond[-_])?slaves)[[:space:]]" /etc/network/interfaces /etc/network/interfaces.d/*
[ ! -e /run/openvswitch/ovs-vswitchd.pid ] || ovs-appctl -T 3 bond/show || exit
for f in "$@"; do [ ! -e "$f" ] || { echo "@ $f"; cat "$f"; }; done
exit 0`)

	raidArray = lazy.Compile(`(?m)^(md\S+) : (\S+).*\n(.*)`)
	raidDisks = lazy.Compile(`\[\d+/\d+\] \[([U_]+)\]`)
	// mdadm numbers the arrays that its configuration does not name from 127 downwards.
	unnamedArray = lazy.Compile(`^md1[0-2]\d$`)
)

func init() {
	registerLocal(localCheck{read: raidRead, judge: Local.raid, look: "cat /proc/mdstat"})
	registerLocal(localCheck{read: multipathRead, judge: Local.multipath, look: "multipath -ll"})
	registerLocal(localCheck{read: bondsRead, judge: Local.bonds, look: "cat /proc/net/bonding/*"})
}

// raid counts the losses of unnamed arrays together, as "md": their numbers change with a boot.
func (Local) raid(text string) (found []pve.Finding) {
	saw := map[string][]string{}
	lost := map[string]int{}
	total := 0
	for _, array := range raidArray.FindAllStringSubmatch(text, -1) {
		if missing, how := raidLoss(array[2], array[3]); missing > 0 {
			subject := unnamedArray.ReplaceAllString(array[1], "md")
			saw[subject] = append(saw[subject], array[1]+" is "+how)
			lost[subject] += missing
			total += missing
		}
	}
	for _, subject := range slices.Sorted(maps.Keys(lost)) {
		f := degraded(pve.Finding{
			Subject: subject, Saw: "the software RAID " + strings.Join(saw[subject], "; "),
			Remedy: "replace the disk that failed, add the new disk with mdadm, and wait for the recovery",
		}, lost[subject])
		f.Losses = losses("md", total)
		found = append(found, f)
	}
	return found
}

func raidLoss(state, details string) (missing int, how string) {
	isContainer := strings.Contains(details, "external:imsm") || strings.Contains(details, "external:ddf")
	switch disks := raidDisks.FindStringSubmatch(details); {
	case disks != nil && strings.Contains(disks[1], "_"):
		missing = strings.Count(disks[1], "_")
		return missing, fmt.Sprintf("degraded: missing %d of %d disks", missing, len(disks[1]))
	case state != "active" && !isContainer:
		return 1, state
	}
	return 0, ""
}

// lun counts the paths that a LUN's multipath map lists, those of them that work, and the paths that are in no map.
type lun struct{ listed, working, unmapped int }

func parseLUNs(text string) map[string]lun {
	luns := map[string]lun{}
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSpace(line), "|")
		if len(f) != 3 || f[0] == "" {
			continue
		}
		l := luns[f[0]]
		if f[1] == "undef" {
			l.unmapped++
		} else {
			l.listed++
		}
		if f[1] == "active" && f[2] != "faulty" {
			l.working++
		}
		luns[f[0]] = l
	}
	return luns
}

func (n Node) luns() map[string]lun { return parseLUNs(string(n.answers.Text(multipathRead.Name))) }

func mostPaths(nodes []Node) map[string]int {
	most := map[string]int{}
	for _, n := range nodes {
		for wwid, l := range n.luns() {
			most[wwid] = max(most[wwid], l.listed)
		}
	}
	return most
}

// multipath does not rely on failed paths alone: one that is dead during a boot is not listed at all.
func (l Local) multipath(text string) (found []pve.Finding) {
	const redundant = 2
	luns := parseLUNs(text)
	wwids := slices.Collect(maps.Keys(luns))
	wwids = slices.AppendSeq(wwids, maps.Keys(l.before.luns())) // without multipathd, or with a new blacklist, a LUN is not listed
	for _, wwid := range lists.SortedSet(wwids) {
		one := luns[wwid]
		// A local disk or an unused LUN has no map either. The file "wwids" names the LUNs that have had one.
		isRegistered := one.unmapped >= redundant && strings.Contains(text, "/"+wwid+"/")
		needsMap := one.listed > 0 || l.paths[wwid] > 0 || isRegistered
		working, expected := one.working, max(one.listed, l.paths[wwid], redundant)
		if !needsMap || working == expected {
			continue
		}
		f := degraded(pve.Finding{
			Subject: wwid, Saw: fmt.Sprintf("the multipath device %s has %d of %d paths", wwid, working, expected),
			Remedy: "check the adapters, cables and portals that lead to the device",
		}, expected-working)
		if one.listed == 0 {
			f.Saw = "the LUN " + wwid + " has lost its multipath map"
			f.Remedy = "check multipathd, its configuration, and whether LVM uses a path directly"
		}
		f.Losses = losses(wwid, expected)[working:] // numbered by what is left, which holds when failed paths leave the list
		found = append(found, f)
	}
	return found
}

func (Local) bonds(text string) (found []pve.Finding) {
	parts := strings.Split("\n"+text, "\n@ ")
	declared := map[string][]string{}
	lost := map[string][]string{}
	name := ""
	for line := range strings.Lines(parts[0]) {
		line, _, _ = strings.Cut(line, "#")
		switch f := strings.Fields(line); {
		case len(f) < 2:
		case f[0] == "iface", f[0] == "----":
			name = f[1]
		case strings.HasSuffix(f[0], "slaves") && !slices.Contains([]string{"none", "glob", "regex"}, f[1]):
			declared[name] = f[1:]
		case f[0] == "member" && f[len(f)-1] == "disabled": // of Open vSwitch
			lost[name] = append(lost[name], strings.TrimSuffix(f[1], ":")+" is down")
		}
	}
	for _, part := range parts[1:] {
		file, state, _ := strings.Cut(part, "\n")
		b := pve.ParseBond(path.Base(file), []byte(state))
		lost[b.Name] = lostMembers(b, declared[b.Name])
	}
	for _, bond := range slices.Sorted(maps.Keys(lost)) {
		if len(lost[bond]) == 0 {
			continue
		}
		found = append(found, degraded(pve.Finding{
			Subject: bond, Saw: "the bond " + bond + " is degraded: " + few(lost[bond]),
			Remedy: "check the cable, the switch port, and the card's name and driver",
		}, len(lost[bond])))
	}
	return found
}

// lostMembers describes the members that carry nothing.
func lostMembers(b pve.Bond, declared []string) (lost []string) {
	absent := len(declared) - len(b.Members) // the file may use a card's alternative name
	for _, m := range b.Members {
		declared = lists.Without(declared, m.Name)
		switch {
		case !m.Up:
			lost = append(lost, m.Name+" is down")
		case b.Aggregator != 0 && m.Aggregator != b.Aggregator:
			lost = append(lost, m.Name+" is outside the active LACP group")
		}
	}
	for range min(absent, len(declared)) {
		lost = append(lost, strings.Join(declared, " or ")+" is missing")
	}
	return lost
}
