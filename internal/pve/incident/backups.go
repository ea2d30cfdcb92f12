package incident

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// backupErrorsScript reads the log of each guest's last backup on the node. A job's task only says "job errors".
const backupErrorsScript = `grep -ahs 'ERROR: Backup of VM' /var/log/vzdump/*.log; exit 0`

var (
	backupError   = lazy.Compile(`ERROR: Backup of VM ([0-9]+) failed - (.*)`)
	noSuchStorage = lazy.Compile(`storage '[^']*' does not exist`)
	withoutQuorum = lazy.Compile(`no quorum|unable to open file '/etc/pve/[^']*' - Permission denied`)
	number        = lazy.Compile(`[0-9]+`)
)

func parseBackupErrors(text string) map[string]string {
	all := map[string]string{}
	for _, m := range backupError.FindAllStringSubmatch(text, -1) {
		all[m[1]] = strings.TrimSpace(m[2])
	}
	return all
}

// backupFailures takes a failed task apart by guests, as far as their logs tell.
func (n node) backupFailures(t task) []Incident {
	reasons := map[string]string{}
	for id, why := range n.backupErrors {
		if t.Result == "job errors" && (t.ID == "" || t.ID == id) {
			reasons[id] = why
		}
	}
	if len(reasons) == 0 {
		reasons[t.ID] = t.Result
	}
	var all []Incident
	for _, id := range slices.Sorted(maps.Keys(reasons)) {
		booting := !t.Start.Before(n.booted) && t.Start.Sub(n.booted) < settlesWithin
		beforeQuorum := booting && withoutQuorum.MatchString(reasons[id])
		if notTried(reasons[id]) || beforeQuorum {
			continue
		}
		i := Incident{Kind: Backup, Node: n.host, At: t.End, subject: id, trouble: "backup:" + id, Look: t.look()}
		i.What = "the backup of guest " + id + " failed: " + reasons[id]
		if id == "" {
			i.What = "a backup job failed: " + t.Result
		}
		if t.Result != "job errors" { // it failed before any guest, such as on its storage
			i.trouble = "backup:" + number.ReplaceAllString(t.Result, "N")
		}
		all = append(all, i)
	}
	return all
}

func (s search) failedBackups(n node) []Incident {
	var all []Incident
	for _, t := range n.tasks {
		if t.Kind != "vzdump" || !t.Failed() || s.mistyped(t) || s.metALock(n, t) {
			continue
		}
		if s.afterMark(n, t.Start) && s.upgraded(n, t.Start) {
			all = append(all, n.backupFailures(t)...)
		}
	}
	return all
}

// metALock is for a guest's backup whose log a later one has replaced. It reports whether another task held the guest's
// lock when that backup began.
func (s search) metALock(n node, t task) bool {
	_, logged := n.backupErrors[t.ID]
	if logged || t.ID == "" || t.Result != "job errors" {
		return false
	}
	holds := func(other task) bool {
		locks := slices.Contains([]string{"vzdump", "qmigrate", "vzmigrate"}, other.Kind)
		during := !other.Start.After(t.Start) && !other.End.Before(t.Start)
		return locks && during && other.ID == t.ID && !other.Failed()
	}
	return s.anyTask(holds)
}

// mistyped reports whether a backup names a storage or a guest that the cluster does not have.
func (s search) mistyped(t task) bool {
	listed := s.guest("vm"+t.ID).ID != 0 || s.guest("ct"+t.ID).ID != 0
	noSuchGuest := t.ID != "" && len(s.Report.GuestList) > 0 && !listed
	return noSuchGuest || noSuchStorage.MatchString(t.Result)
}

// failingBackups is the trouble of the last backups on any node: it moves with the guests. Jobs cannot be told apart
// in the task log, so one that failed within the last day counts although another has succeeded since.
func (r Reading) failingBackups() []string {
	var known []string
	for _, n := range r.nodes {
		for id := range n.backupErrors {
			known = append(known, "backup:"+id)
		}
		later := map[string]bool{}
		for _, t := range slices.Backward(n.tasks) {
			if t.Kind != "vzdump" || t.End.IsZero() {
				continue
			}
			recentJob := t.ID == "" && n.now.Sub(t.End) < lookBack
			if t.Failed() && (recentJob || !later[t.ID]) {
				for _, i := range n.backupFailures(t) {
					known = append(known, i.trouble)
				}
			}
			later[t.ID] = true
		}
	}
	return known
}
