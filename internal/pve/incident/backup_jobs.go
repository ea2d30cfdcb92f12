package incident

import (
	"cmp"
	_ "embed"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
)

// backupJobsScript prints the default storage, and some lines from the logs of the backup tasks since a time. The
// logs can be long, so it reads only the last ten, and all from the first failure on.
func backupJobsScript(from int64) string {
	return shellfile.Fill(backupJobsFile, "tasks", tasksScript(from))
}

//go:embed backup_jobs.sh
var backupJobsFile string

var (
	defaultStorage = lazy.Compile(`(?m)^storage:\s*(\S+)`)
	backupCommand  = lazy.Compile(`starting new backup job: (.*)`)
	backupTarget   = lazy.Compile(` --(?:storage|dumpdir) (\S+)`)
	backupMode     = lazy.Compile(` --mode (\S+)`)
	namedStorage   = lazy.Compile(`storage (?:information for )?'([^']+)'`)
)

// backupJob is what the log of a backup task says. A task that fails on its storage logs no command.
type backupJob struct {
	attempt Attempt
	// finished and failures are by the guests' IDs.
	finished []string
	failures map[string]string
}

// parseBackupJobs returns the jobs by the UPIDs of their tasks.
func parseBackupJobs(text string) map[string]backupJob {
	parts := strings.Split("\n"+text, "\ntask ")
	fallback := cmp.Or(firstGroup(defaultStorage.FindStringSubmatch(parts[0])), "local")
	jobs := map[string]backupJob{}
	for _, part := range parts[1:] {
		file, log, _ := strings.Cut(part, "\n")
		job := backupJob{failures: map[string]string{}}
		if command := firstGroup(backupCommand.FindStringSubmatch(log)); command != "" {
			options := lists.SortedSet(strings.Split(command, " --")) // vzdump prints them in random order
			job.attempt = Attempt{
				Target: cmp.Or(firstGroup(backupTarget.FindStringSubmatch(command)), fallback),
				Mode:   cmp.Or(firstGroup(backupMode.FindStringSubmatch(command)), "snapshot"),
				Job:    digest(strings.Join(options, " ")),
			}
		}
		for _, m := range backupResult.FindAllStringSubmatch(log, -1) {
			if strings.HasPrefix(m[0], "ERROR") {
				job.failures[m[2]] = strings.TrimSpace(m[3])
			} else {
				job.finished = append(job.finished, m[2])
			}
		}
		jobs[path.Base(file)] = job
	}
	return jobs
}

func firstGroup(match []string) string {
	if match == nil {
		return ""
	}
	return match[1]
}

// backupAttempt describes what a failed task has tried for a guest. The ID is "" if the whole job has failed.
func (n node) backupAttempt(t task, id string) Attempt {
	a := n.backupJobs[t.UPID].attempt
	a.Target = cmp.Or(a.Target, firstGroup(namedStorage.FindStringSubmatch(t.Result)))
	a.Guest = id
	return a
}

// repeatsBackup reports whether a task has done what an earlier backup failed to do.
func (r Reading) repeatsBackup(n node, t task, failed Attempt) bool {
	job := n.backupJobs[t.UPID]
	succeeded := t.Ended() && !t.Failed()
	savedGuest := slices.Contains(job.finished, failed.Guest)
	switch {
	case failed.Target == "":
		return succeeded && savedGuest
	case failed.Target != job.attempt.Target:
		return false
	case failed.Job == "": // the storage could not be activated
		return succeeded || len(job.finished) > 0
	case savedGuest && failed.Mode == job.attempt.Mode:
		return true
	}
	// The guest may have left the node. VMs and containers are backed up by different programs.
	alike := func(id string) bool { return failed.Guest == "" || r.isContainer(id) == r.isContainer(failed.Guest) }
	return succeeded && failed.Job == job.attempt.Job && slices.ContainsFunc(job.finished, alike)
}

func (r Reading) isContainer(id string) bool { return r.guest("ct"+id).ID != 0 }
