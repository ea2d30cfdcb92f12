package health

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

var guestsRead = script("h_locks", guest.HardwareScript)

// guestLines are its answer.
func (n Node) guestLines() string {
	text, _ := n.text(guestsRead.Name, 1, 2) // a pmxcfs that hangs is a finding of its own
	return text
}

// reportGap is for how many seconds a working storage may go unreported; pvestatd goes round every ten.
const reportGap = 60

// presentOptions yields each of the guestLines with its guest's ID, except those of snapshots and pending changes.
func presentOptions(lines string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		inSnapshot := ""
		for line := range strings.Lines(lines) {
			file, option, _ := strings.Cut(strings.TrimSpace(line), ".conf:")
			if strings.HasPrefix(option, "[") {
				inSnapshot = file
			}
			if file != inSnapshot && !yield(int(number(path.Base(file))), option) {
				return
			}
		}
	}
}

// guestDisks are, by guest, the storages of its present disks, and the paths of those that are on none.
func guestDisks(lines string) map[int][]string {
	disks := map[int][]string{}
	for id, option := range presentOptions(lines) {
		key, value, _ := strings.Cut(option, ":")
		if !diskkey.Is(key) || strings.Contains(value, "media=cdrom") {
			continue
		}
		for part := range strings.SplitSeq(strings.TrimSpace(value), ",") {
			volume := strings.TrimPrefix(strings.TrimPrefix(part, "file="), "volume=")
			if place, _, _ := strings.Cut(volume, ":"); !strings.Contains(place, "=") {
				disks[id] = append(disks[id], place)
			}
		}
	}
	return disks
}

// symptoms are what tells of dead storages on one node.
type symptoms struct {
	shares map[string]string
	pools  []Pool
	// reported is when pvestatd last found each storage active, and round the latest of these times.
	reported map[string]storage.Row
	round    int64
	// settled says that pvestatd has had the time to report every storage.
	settled bool
	// stuckOnLUN says that pvestatd is silent while a LUN has no path, for which LVM waits.
	stuckOnLUN bool
}

func symptomsOf(n Node, loads rrd, settled bool) symptoms {
	s := symptoms{
		shares: deadShares(string(n.answers.Get(sharesRead.Name).Text)), pools: Local{node: n}.Pools(),
		reported: loads.storages[n.Hostname], settled: settled && !loads.young[n.Hostname],
	}
	for _, row := range s.reported {
		s.round = max(s.round, row.Time)
	}
	for _, l := range n.luns() {
		if l.listed > 0 && l.working == 0 && n.Time.Unix()-s.round > reportGap {
			s.stuckOnLUN = true
		}
	}
	return s
}

// ofPath says why a path is dead, or "".
func (s symptoms) ofPath(file string) string {
	for _, at := range slices.Sorted(maps.Keys(s.shares)) {
		if strings.HasPrefix(file+"/", at+"/") {
			return at + " " + s.shares[at]
		}
	}
	return ""
}

// ofStorage says why a storage is dead, or "". Silence alone is no proof: one hanging storage silences all.
func (s symptoms) ofStorage(entry config.Section) string {
	if why := s.ofPath(cmp.Or(entry.Values["path"], "/mnt/pve/"+entry.ID)); why != "" {
		return why
	}
	name, _, _ := strings.Cut(entry.Values["pool"], "/")
	for _, p := range s.pools {
		if entry.Type == "zfspool" && p.Name == name && !p.serves() {
			return "the pool " + name + " is " + p.state
		}
	}
	onLUN := entry.Type == "iscsi" || (entry.Type == "lvm" && storage.Shared(entry))
	switch {
	case !s.settled, entry.Is("disable"):
		return ""
	case s.stuckOnLUN && onLUN:
		return "the storage reports no status, and a multipath device has no path"
	case s.round-s.reported[entry.ID].Time > reportGap:
		return "the storage is not active"
	}
	return ""
}

// deadStorages reports the storages and shares that have failed under guests.
func (r *Report) deadStorages(source Node, nodes []Node, loads rrd) {
	entries, _ := config.ParseSections(source.answers.Text("h_storage"))
	edited := time.Unix(number(strings.TrimSpace(string(source.answers.Text("h_storage_time")))), 0)
	settled := source.Writable && !loads.young[source.Hostname] && source.Time.Sub(edited) > firstReport
	r.disks = guestDisks(source.guestLines())
	for _, n := range nodes {
		if n.Err != nil {
			continue
		}
		s := symptomsOf(n, loads, settled && n.Writable)
		users := r.usersOn(n.Hostname, r.disks)
		for _, place := range slices.Sorted(maps.Keys(users)) {
			why, follows := s.ofPath(place), ""
			if entry, ok := config.FindSection(entries, place); ok && storage.DefinedOn(entry, n.Hostname) {
				why, follows = s.ofStorage(entry), causeOfStorage(entry)
			}
			if why == "" {
				continue
			}
			r.add(pve.Finding{
				Severity: pve.Critical, Node: n.Host, Check: "storage", Subject: place, Follows: follows,
				Fault: pve.StorageProblem(n.Host, place), Losses: []pve.Loss{{Node: n.Host, Part: place}},
				Saw:  fmt.Sprintf("storage %s has failed while in use by %s: %s", place, few(users[place]), why),
				Look: "timeout 30 pvesm status", Remedy: "bring the storage back, then check these guests",
			})
		}
	}
}

// StoragesOf lists the storages of a guest's disks.
func (r Report) StoragesOf(guest int) []string { return r.disks[guest] }

// IsDeadStorage reports whether a finding is of a storage that has failed under a guest.
func IsDeadStorage(f pve.Finding) bool {
	return f.Problem().Check == "storage" && f.Severity == pve.Critical
}

// usersOn are the guests that run on a node, by the places of their disks. Those of unknown status count: a storage
// that hangs also ends the reports on guests.
func (r *Report) usersOn(node string, disks map[int][]string) map[string][]string {
	users := map[string][]string{}
	for _, g := range r.GuestList {
		if g.Node != node || g.Status == "stopped" || g.Status == "template" {
			continue
		}
		for _, place := range lists.SortedSet(disks[g.ID]) {
			users[place] = append(users[place], fmt.Sprintf("%s:%d", g.Type, g.ID))
		}
	}
	return users
}

// causeOfStorage is causeCeph for a storage on the cluster's own Ceph. While Ceph serves, there is no such cause.
func causeOfStorage(entry config.Section) string {
	if isCeph := entry.Type == "rbd" || entry.Type == "cephfs"; isCeph && entry.Values["monhost"] == "" {
		return causeCeph
	}
	return ""
}
