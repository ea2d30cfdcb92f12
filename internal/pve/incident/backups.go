package incident

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// backupsScript reads the log of each guest's last backup on the node. A job's task only says "job errors". Only a new
// mark needs the successes.
func backupsScript(successes bool) string {
	patterns := `-e 'ERROR: Backup of VM'`
	if successes {
		patterns += ` -e 'INFO: Finished Backup of VM'`
	}
	return `set -- /var/log/vzdump/*.log; [ -e "$1" ] || exit 0; date +%z; grep -ahs ` + patterns + ` "$@"; exit 0`
}

const jobErrors = "job errors"

var (
	backupResult  = lazy.Compile(`(?m)^(.*?) ?(?:ERROR:|INFO: Finished) Backup of VM ([0-9]+) (?:failed - (.*)|\()`)
	noSuchStorage = lazy.Compile(`storage '[^']*' does not exist`)
	withoutQuorum = lazy.Compile(`no quorum|unable to open file '/etc/pve/[^']*' - Permission denied`)
	number        = lazy.Compile(`[0-9]+`)
)

// backupLog is the end of a guest's last backup on one node. The log stays there when the guest moves away.
type backupLog struct {
	at time.Time
	// failure is "" after a success.
	failure string
}

func parseBackupLogs(text string) map[string]backupLog {
	zone, lines, _ := strings.Cut(text, "\n")
	all := map[string]backupLog{}
	for _, m := range backupResult.FindAllStringSubmatch(lines, -1) {
		at, _ := time.Parse(time.DateTime+" -0700", m[1]+" "+zone) // a line without a time counts as old
		if !at.Before(all[m[2]].at) {
			all[m[2]] = backupLog{at: at, failure: strings.TrimSpace(m[3])}
		}
	}
	return all
}

// backupReasons takes a failed task apart by guests. Without the task's log it uses the guests' logs. If these have no
// error during the task, a later backup has replaced the log, or daylight saving time has shifted it by an hour.
func (n node) backupReasons(t task) map[string]string {
	if logged := n.backupJobs[t.UPID].failures; t.Result == jobErrors && len(logged) > 0 {
		return logged
	}
	during, near := map[string]string{}, map[string]string{}
	for id, log := range n.backupLogs {
		covered := t.Result == jobErrors && (t.ID == "" || t.ID == id)
		if !covered || log.failure == "" || log.at.Before(t.Start.Add(-time.Hour)) {
			continue
		}
		near[id] = log.failure
		if !log.at.Before(t.Start) && !log.at.After(t.End) {
			during[id] = log.failure
		}
	}
	switch {
	case len(during) > 0:
		return during
	case len(near) > 0:
		return near
	}
	return map[string]string{t.ID: t.Result}
}

func (r Reading) backupFailures(n node, t task) (all []candidate) {
	reasons := n.backupReasons(t)
	for _, id := range slices.Sorted(maps.Keys(reasons)) {
		c := candidate{node: &n, task: t, failure: reasons[id]}
		c.Incident = Incident{Kind: Backup, Node: n.host, At: t.End, subject: id, trouble: "backup:" + id, Look: t.look()}
		c.Attempt = n.backupAttempt(t, id)
		c.What = "the backup of guest " + id + " failed: " + c.failure
		if id == "" {
			c.What = "a backup job failed: " + t.Result
		}
		if t.Result != jobErrors { // it failed before any guest, such as on its storage
			c.trouble = "backup:" + number.ReplaceAllString(t.Result, "N")
		}
		if c.failure != jobErrors {
			c.fault = r.gist(c.failure)
		}
		all = append(all, c)
	}
	return all
}

func (s search) failedBackups(n node) (all []candidate) {
	for _, t := range n.tasks {
		if t.Kind == "vzdump" && t.Failed() && s.afterMark(n, t.Start) {
			all = append(all, s.backupFailures(n, t)...)
		}
	}
	return all
}

// cutByReboot is for a backup that began in the last seconds before a reboot. An unplanned boot is an incident of its own.
func (search) cutByReboot(c candidate) bool {
	cuts := func(boot time.Time) bool { return boot.After(c.task.Start) && !boot.After(c.task.End.Add(time.Second)) }
	return c.task.Result == "unexpected status" && slices.ContainsFunc(c.node.bootTimes(), cuts)
}

func (search) beforeQuorum(c candidate) bool {
	uptime := c.task.Start.Sub(c.node.booted)
	return uptime >= 0 && uptime < settlesWithin && withoutQuorum.MatchString(c.failure)
}

// backupServerStopped reports whether a backup could not reach its storage while a guest was shut down, or was still booting.
// That guest may be the storage's server. If the update has broken the storage, the test of that storage finds an incident.
func (s search) backupServerStopped(c candidate) bool {
	keptDown := func(stop task) bool {
		wasBack := func(t task) bool {
			return t.starts() && t.ID == stop.ID && t.Start.After(stop.Start) && t.Start.Add(settlesWithin).Before(c.At)
		}
		inRun := s.afterMark(*c.node, stop.Start) && stop.Start.Before(c.At)
		return strings.HasSuffix(stop.Kind, "shutdown") && inRun && !s.anyTask(wasBack)
	}
	return strings.Contains(c.failure, "activate storage") && s.anyTask(keptDown)
}

// guestLocked is for a guest's backup whose log a later one has replaced. It reports whether another task held the guest's
// lock when that backup began.
func (s search) guestLocked(c candidate) bool {
	t := c.task
	if t.ID == "" || c.failure != jobErrors {
		return false
	}
	holds := func(other task) bool {
		locks := slices.Contains([]string{"vzdump", "qmigrate", "vzmigrate"}, other.Kind)
		during := !other.Start.After(t.Start) && !other.End.Before(t.Start)
		return locks && during && other.ID == t.ID && !other.Failed()
	}
	return s.anyTask(holds)
}

// invalidBackup reports whether a backup names a storage or a guest that the cluster does not have.
func (s search) invalidBackup(c candidate) bool {
	t := c.task
	listed := s.guest("vm"+t.ID).ID != 0 || s.guest("ct"+t.ID).ID != 0
	noSuchGuest := t.ID != "" && len(s.Report.GuestList) > 0 && !listed
	return noSuchGuest || noSuchStorage.MatchString(t.Result)
}

// failingBackups are the failures that no success of the same guest has followed, on any node.
func (r Reading) failingBackups() []candidate {
	var failed []candidate
	succeeded := map[string]time.Time{}
	for _, n := range r.nodes {
		failed = append(failed, r.lastFailedBackups(n)...)
		for id, log := range n.backupLogs {
			switch {
			case log.at.After(n.now): // the mark is for a past moment
			case log.failure != "":
				i := Incident{Node: n.host, At: log.at, subject: id, trouble: "backup:" + id}
				failed = append(failed, candidate{Incident: i, failure: log.failure, fault: r.gist(log.failure)})
			case log.at.After(succeeded[id]):
				succeeded[id] = log.at
			}
		}
	}
	return slices.DeleteFunc(failed, func(c candidate) bool { return notTried(c.failure) || succeeded[c.subject].After(c.At) })
}

// lastFailedBackups reads the task log. Jobs cannot be told apart there, so a job that failed within the last day
// counts although another has succeeded since.
func (r Reading) lastFailedBackups(n node) (failed []candidate) {
	later := map[string]bool{}
	for _, t := range slices.Backward(n.tasks) {
		if t.Kind != "vzdump" || t.End.IsZero() {
			continue
		}
		recentJob := t.ID == "" && n.now.Sub(t.End) < lookBack
		if t.Failed() && (recentJob || !later[t.ID]) {
			failed = append(failed, r.backupFailures(n, t)...)
		}
		later[t.ID] = true
	}
	return failed
}
