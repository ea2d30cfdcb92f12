package health

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"github.com/pxrun/pxrun/internal/pve/tasklog"
)

// backupTasksRead prints the last backup tasks, oldest first, then the task that each job has started last. A task that
// fails on its storage, its lock or a hook script writes no log of a guest.
var backupTasksRead = read("u_backup_tasks", "sh -c "+shellescape.Quote(
	`grep -ahsF :vzdump: /var/log/pve/tasks/index.1 /var/log/pve/tasks/index | tail -n 200
set -- /var/lib/pve-manager/jobs/vzdump-*.json
[ ! -e "$1" ] || grep -sHoE 'UPID:[^"]+' "$@"
exit 0`))

// backupTask is a task that has ended.
type backupTask struct {
	tasklog.Task
	// age counts from its start.
	age time.Duration
}

// failedBefore reports whether the task has failed without beginning a newer log than this one. A task with "job errors"
// has gone through its guests, so a log of its first second is its own.
func (t backupTask) failedBefore(log backupLog, logged bool) bool {
	if !t.Failed() {
		return false
	}
	return !logged || log.age > t.age || (log.age == t.age && t.Result != "job errors")
}

// backupTasks gives, for each guest, the last task that was to back it up.
func (u *Maintenance) backupTasks(s Snapshot, jobs []backupJob) map[string]backupTask {
	last := map[string]backupTask{}
	for _, n := range s.Nodes {
		text, err := n.text(backupTasksRead.Name)
		if err != nil {
			u.unreadable(n, "backup", "the results of backup tasks", err, "pvenode task list --typefilter vzdump")
		}
		for _, line := range tasklog.Parse(text) {
			task, meant := backupTask{line, n.Time.Sub(line.Start)}, jobGuests(jobs, text, line.UPID, line.Result)
			for _, g := range s.Nodes[s.shared].Guests {
				id, _ := strconv.Atoi(g.ID) // 0 is in no job
				included := task.ID == g.ID || (task.ID == "" && g.Node == n.Hostname && slices.Contains(meant, id))
				if other, known := last[g.ID]; included && (!known || task.age <= other.age) {
					last[g.ID] = task
				}
			}
		}
	}
	return last
}

// jobGuests are the guests of the job that has started a task. A job that was run by hand or by cron is known only by
// the storage that the task's result names.
func jobGuests(jobs []backupJob, states, upid, result string) (guests []int) {
	for _, job := range jobs {
		if strings.Contains(states, "/vzdump-"+job.id+".json:"+upid) {
			return job.guests
		}
		if strings.Contains(result, "'"+job.storage+"'") {
			guests = append(guests, job.guests...)
		}
	}
	return guests
}
