package health

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/cron"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// backupGrace is how long a backup may wait and run.
const backupGrace = day

var (
	// vzdump keeps the log of each guest's last backup on the node that made it (pve-manager 9.2.11, VZDump.pm).
	backupLogsRead = read("u_backups", `sh -c '[ -d /var/log/vzdump ] || exit 0; cd /var/log/vzdump || exit 2; set -- *-*.log; [ -e "$1" ] || exit 0; `+
		`stat -c "%n:%Y" -- "$@" || exit 2; exec grep -aHoE "INFO: Finished Backup of VM|ERROR: Backup of VM" -- "$@"'`)
	backupJobReads = []frame.Read{
		pve.JobsFile.Read("u_jobs"),
		read("u_cron", `cat /etc/pve/vzdump.cron`),
		read("u_pools", `grep ^pool: /etc/pve/user.cfg`),
	}
)

// Backups sorts the guests by their last backup. Each is in one class.
type Backups struct {
	// Error says why nothing is known.
	Error string `json:"error,omitempty"`
	// Current counts guests whose last backup succeeded in time, Running those whose log is recent and has no end yet.
	Current int `json:"current"`
	Running int `json:"running"`
	// Uncovered guests are in no enabled job.
	Uncovered []string `json:"uncovered,omitempty"`
	Failed    []string `json:"failed,omitempty"`
	Overdue   []string `json:"overdue,omitempty"`
	// Never are in a job, and no node has a log of them.
	Never []string `json:"never,omitempty"`
	// Unknown may have their last log on a node that could not be read, or are on a node that has not joined.
	Unknown []string `json:"unknown,omitempty"`
}

// Missing counts the guests that are known to lack a backup.
func (b Backups) Missing() int {
	return len(b.Uncovered) + len(b.Failed) + len(b.Overdue) + len(b.Never)
}

type backupLog struct {
	// written and now are by the clock of the node that has the log.
	written, now     time.Time
	age              time.Duration
	finished, failed bool
}

// backupLogs gives the newest log of each name, such as "qemu-100", and whether all nodes were read.
func (u *Maintenance) backupLogs(s Snapshot) (newest map[string]backupLog, complete bool) {
	newest, complete = map[string]backupLog{}, true
	for _, n := range s.Nodes {
		text, err := n.text(backupLogsRead.Name, 1)
		if err != nil {
			u.unreadable(n, "backup", "the backup logs", err, "ls -l /var/log/vzdump")
		}
		complete = complete && err == nil && (n.Conf == nil || len(n.Conf.Nodes) <= len(s.Nodes))
		own := map[string]backupLog{}
		for line := range strings.Lines(text) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ".log:")
			log := own[name]
			if written, err := strconv.ParseInt(value, 10, 64); err == nil {
				log.written, log.now = time.Unix(written, 0), n.Time
				log.age = log.now.Sub(log.written)
			}
			log.finished, log.failed = strings.HasPrefix(value, "INFO"), strings.HasPrefix(value, "ERROR")
			own[name] = log
		}
		for name, log := range own {
			if other, ok := newest[name]; !ok || log.age < other.age {
				newest[name] = log
			}
		}
	}
	return newest, complete
}

// backupJob is an enabled job.
type backupJob struct {
	id, storage string
	// gap is the longest time between two of its runs.
	gap    time.Duration
	guests []int
}

func backupJobs(n Node) ([]backupJob, error) {
	if _, err := n.text("guests"); err != nil {
		return nil, fmt.Errorf("the guest list: %w", err)
	}
	files := map[string][]byte{}
	for _, r := range backupJobReads {
		text, why := n.answers.Get(r.Name).Found()
		if why != "" {
			return nil, errors.New(why)
		}
		files[r.Name] = text
	}
	pools := storage.ParsePools(files["u_pools"])
	var jobs []backupJob
	for _, job := range slices.Concat(storage.ParseBackupJobs(files["u_jobs"]), storage.ParseCronJobs(files["u_cron"])) {
		if job.Type == "vzdump" && (job.Values["enabled"] == "" || job.Is("enabled")) {
			jobs = append(jobs, backupJob{
				id: job.ID, storage: cmp.Or(job.Values["storage"], "local"), gap: cron.LongestGap(job.Values["schedule"]),
				guests: storage.Covered(job, n.Guests, pools),
			})
		}
	}
	return jobs, nil
}

// backupGaps gives, for each guest in a job, the longest time between two of its backups.
func backupGaps(jobs []backupJob) map[string]time.Duration {
	gaps := map[string]time.Duration{}
	for _, job := range jobs {
		for _, number := range job.guests {
			id := strconv.Itoa(number)
			gaps[id] = min(job.gap, cmp.Or(gaps[id], job.gap))
		}
	}
	return gaps
}

func (u *Maintenance) backups(s Snapshot) {
	b := &u.Backups
	if !s.decided() {
		b.Error = "no quorate node is reachable"
		return
	}
	source := s.Nodes[s.shared]
	jobs, err := backupJobs(source)
	if err != nil {
		b.Error = err.Error()
		return
	}
	gaps, results := backupGaps(jobs), u.backupTasks(s, jobs)
	logs, complete := u.backupLogs(s)
	tooOld := map[string]string{}
	for _, g := range source.Guests {
		log, logged := logs[g.Type+"-"+g.ID]
		tooOld[g.ID] = storage.TooOld(int(number(g.ID)), log.written, log.now, gaps[g.ID]+backupGrace)
		recent := tooOld[g.ID] == ""
		switch {
		case gaps[g.ID] == 0:
			b.Uncovered = append(b.Uncovered, g.ID)
		case (logged || complete) && results[g.ID].failedBefore(log, logged):
			b.Failed = append(b.Failed, g.ID)
		case recent && log.finished:
			b.Current++
		case recent && !log.failed && log.age <= backupGrace:
			b.Running++
		case !recent && !complete:
			b.Unknown = append(b.Unknown, g.ID)
		case !logged:
			b.Never = append(b.Never, g.ID)
		case log.finished:
			b.Overdue = append(b.Overdue, g.ID)
		default:
			b.Failed = append(b.Failed, g.ID)
		}
	}
	b.Unknown = append(b.Unknown, guestsApart(s, source)...)
	const tasks = "pvenode task list --typefilter vzdump"
	u.warnOfBackups(b.Failed, "failed", pve.Finding{
		Check: "backup", Group: "guests whose last backup failed",
		Look: tasks + " --errors 1; grep ERROR /var/log/vzdump/*.log", Remedy: "fix the cause, then run the job",
	})
	for _, id := range b.Overdue {
		u.warnOfBackups([]string{id}, "overdue", pve.Finding{
			Check: "backup", Group: "guests whose backup is overdue", Saw: tooOld[id],
			Look: tasks, Remedy: "check the job's storage and the pvescheduler service, then run the job",
		})
	}
}

// guestsApart are the guests of nodes that do not share the backup jobs of source.
func guestsApart(s Snapshot, source Node) []string {
	var ids []string
	for _, n := range s.Nodes {
		if n.Host == source.Host || n.Conf != nil && source.Conf != nil {
			continue
		}
		for _, g := range n.Guests {
			if g.Node == n.Hostname {
				ids = append(ids, g.ID)
			}
		}
	}
	return ids
}
