package night_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// window is that of weeklyUpgrade.
const window = 4 * time.Hour

// returnWaits is how long a return waits for a backup.
const returnWaits = 10 * time.Minute

// backupJob backs up all guests during a night. Each guest takes a minute, but the first guest of one node is large.
type backupJob struct {
	ends   time.Time // for the large guest
	faults []int
	// held are the guests whose backup has taken longer than a return waits. They may stay where they run.
	held []int
	// spans has the time during which the job has run on each node.
	spans   map[string]*span
	cancel  context.CancelFunc
	running sync.WaitGroup
	output  testkit.Transcript
}

// span is measured on the lab's clock.
type span struct{ from, to time.Duration }

// startBackup lets a job begin just before the upgrade, or in its first minutes. It returns nil for a night without a backup.
func (y *year) startBackup(week int) *backupJob {
	if !y.auto {
		return nil
	}
	delay := pickOne(y, 0, 0, time.Duration(1+y.random.IntN(600))*time.Second)
	takes := pickOne(y, 5*time.Minute, 5*time.Minute, 20*time.Minute, 45*time.Minute, 45*time.Minute, 2*time.Hour, window+time.Hour)
	wanted := y.chance(30)
	if y.busy {
		takes, wanted = busyBackups[week]
	}
	if !wanted {
		return nil
	}
	large := pickOne(y, y.workers...)
	y.count("nights with a backup", "after", delay, "on", large, "for", takes)
	job := &backupJob{ends: time.Now().Add(delay + takes), spans: map[string]*span{}}
	hang := y.addFault(lab.Fault{Kind: "hang", Target: large, Phase: "backup:run"})
	for _, node := range y.workers {
		job.faults = append(job.faults, y.addFault(lab.Fault{Kind: "slow", Target: node, Phase: "backup:run", Value: "1m", Every: true}))
	}
	ctx, cancel := context.WithCancel(y.t.Context())
	job.cancel = cancel
	job.running.Go(func() {
		waitFor(ctx, delay+takes)
		for _, g := range y.lab.Guests().List() {
			if g.Node == large && g.Lock == "backup" && takes > returnWaits {
				job.held = append(job.held, g.ID)
			}
		}
		_ = y.lab.ClearFault(hang) // only this goroutine clears the fault
	})
	command := y.backupCommand()
	for _, node := range y.workers {
		ran := new(span)
		job.spans[node] = ran
		job.running.Go(func() {
			if m := y.lab.Machine(node); waitFor(ctx, delay) && m.Up() {
				ran.from = y.lab.Clock().Elapsed()
				m.Exec(y.t.Context(), machine.Proc{Argv: command, Dir: "/", Stdout: &job.output, Stderr: &job.output})
				ran.to = y.lab.Clock().Elapsed()
			}
		})
	}
	<-time.After(5 * time.Second)
	return job
}

// busyBackups has the duration of the large guest's backup in some weeks of a busy year.
var busyBackups = map[int]time.Duration{2: 45 * time.Minute, 4: window + time.Hour}

func (y *year) backupCommand() []string {
	command := []string{"vzdump", "--all", "1", "--prune-backups", "keep-last=1", "--storage"}
	if vault := y.residents(func(r *resident) bool { return r.System == "vault" }); len(vault) > 0 {
		return append(command, "backups", "--exclude", fmt.Sprint(vault[0].ID))
	}
	return append(command, "local")
}

func (y *year) addFault(f lab.Fault) int {
	id, err := y.lab.AddFault(f)
	require.NoError(y.t, err)
	return id
}

// waitFor reports whether the time has passed before the context has ended.
func waitFor(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// finishBackup ends the job once the upgrade is over. It reports whether the job would outlast the window, and
// still held a guest in the window's last hour. That hour is for the work that the upgrade would have had to do.
func (y *year) finishBackup(job *backupJob, began time.Time, v *stay) (outlasts bool) {
	if job == nil {
		return false
	}
	isLocked := func(s guest.State) bool { return s.Lock != "" }
	usedWindow := time.Since(began) > window-time.Hour
	outlasts = usedWindow && job.ends.After(began.Add(window)) && slices.ContainsFunc(y.lab.Guests().List(), isLocked)
	job.cancel()
	for _, id := range job.faults {
		require.NoError(y.t, y.lab.ClearFault(id))
	}
	job.running.Wait()
	v.acting.Wait()                // A visitor's backup waits for the job.
	<-time.After(10 * time.Second) // On the idle lab, the cleanup after the backup of a stopped VM would come hours late.
	fmt.Fprint(&y.diary, &job.output)
	require.False(y.t, slices.ContainsFunc(y.lab.Guests().List(), isLocked), "the upgrade has interrupted a backup")
	return outlasts
}

// withoutHeld removes the held guests of a finished job from a map of places. job may be nil.
func (job *backupJob) withoutHeld(places map[int][]string) map[int][]string {
	maps.DeleteFunc(places, func(id int, _ []string) bool { return job != nil && slices.Contains(job.held, id) })
	return places
}

// withoutDelays shortens the outages during which a finished job began on the guest's node. No plan can know of that job,
// and no reboot may interrupt it. job may be nil.
func (job *backupJob) withoutDelays(outages []guest.Outage) []guest.Outage {
	if job == nil {
		return outages
	}
	return lists.Map(outages, func(o guest.Outage) guest.Outage {
		if ran := job.spans[o.Node]; ran != nil && o.Start <= ran.from && ran.to <= o.Start+o.Duration {
			o.Duration -= ran.to - ran.from
		}
		return o
	})
}

// resumeAfterBackup follows the advice of a night that a backup has ended with a node out of service.
func (y *year) resumeAfterBackup(mail []string) {
	if report, found := lists.Find(mail, func(text string) bool { return strings.Contains(text, "upgraded, out of service") }); found {
		code, out := y.timer.run(append(admin.FirstAdvice(y.t, report).Command, "--auto-approve")...)
		require.Zero(y.t, code, out)
		y.count("admin: resumes after a backup")
	}
}
