package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// ages is what is known of the backups of a job's guests.
type ages struct {
	covered []int
	newest  map[int]storage.Backup
	stale   []int
	now     time.Time
	limit   time.Duration
	// absenceAccepted says that the backups could not be listed, and that the site accepts the absence of their storage.
	absenceAccepted bool
}

// readAges lists the backups on the job's storage, from a node that may use it. The list is asked of Proxmox: only it knows
// where backups lie on each type of storage, and when they were made.
func (w *world) readAges(ctx context.Context, t module.Target, a backupJobArgs, job config.Section) (ages, error) {
	out := ages{covered: storage.Covered(job, w.Guests, w.Pools), now: w.Now, limit: a.NewestWithin}
	s, there := w.Storage(a.Storage)
	if !there {
		return out, fmt.Errorf("storage %s does not exist", a.Storage)
	}
	host := w.Actor(storage.NodesOf(s, w.Nodes))
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return out, err
	}
	out.newest, err = health.ReadUsableBackups(ctx, conn, host, a.Storage)
	out.absenceAccepted = err != nil && acceptsAbsence(t, host, a.Storage)
	switch refusal, refused := errors.AsType[*api.Error](err); {
	case storage.TimedOut(err):
		return out, fmt.Errorf("%s: storage %s does not respond (check on %s: timeout 30 pvesm list %s --content backup)", host, a.Storage, host, a.Storage)
	case refused:
		return out, fmt.Errorf("%s: the backups on storage %s could not be listed: %s", host, a.Storage, refusal.Message)
	case err != nil:
		return out, fmt.Errorf("%s: storage %s: %w", host, a.Storage, err)
	}
	out.stale = lists.Filter(out.covered, func(id int) bool { return out.tooOld(id) != "" })
	return out, nil
}

// young reports whether a job was made or rescheduled so recently that a guest cannot be asked for a backup of it yet.
func (w *world) young(ctx context.Context, t module.Target, a backupJobArgs) (bool, error) {
	for _, host := range w.Actors {
		l, err := members.Read(ctx, t, host, storage.ReadLocal)
		if err != nil {
			return false, err
		}
		if since, known := l.JobsSince[a.ID]; known && w.Now.Sub(since) < a.NewestWithin {
			return true, nil
		}
	}
	return false, nil
}

// checkAges is the gate on the age of backups. What cannot be read counts as closed, unless that is accepted.
func (w *world) checkAges(ctx context.Context, t module.Target, a backupJobArgs, job config.Section) error {
	if a.NewestWithin == 0 {
		return nil
	}
	gate := func(saw string) *module.Refusal {
		return module.WithOverride(&module.Refusal{
			Gate: "backups of job " + a.ID + " are too old", Saw: saw,
			Want: "a backup of every guest, at most " + humanize.Span(a.NewestWithin) + " old",
			Look: "pvesm list " + a.Storage + " --content backup",
			Fix:  `create a backup: vzdump <guest> --storage ` + a.Storage,
		}, permit.Set("on_stale", "warn"))
	}
	found, err := w.readAges(ctx, t, a, job)
	if found.absenceAccepted {
		t.Warn("", fmt.Sprintf("the backups of job %s are not checked, because the absence of their storage is accepted: %v", a.ID, err))
		return nil
	}
	if err != nil {
		if forecast.Of(t).Storage(a.Storage) != "" {
			return nil // that change may be the repair, such as a new password; the run checks again after it
		}
		unread := gate(err.Error())
		unread.Gate = "cannot check the backups of job " + a.ID
		unread.Fix = "repair storage " + a.Storage + ", or correct its task"
		return w.stale(t, a, unread)
	}
	found.stale = slices.DeleteFunc(found.stale, w.earlier.Gone) // those that earlier tasks create
	if len(found.stale) == 0 {
		return nil
	}
	young, err := w.young(ctx, t, a)
	if err != nil {
		return err
	}
	if young {
		t.Log(w.Actors[0], fmt.Sprintf("backup job %s is less than %s old, so its guests do not need a backup yet", a.ID, humanize.Span(a.NewestWithin)))
		return nil
	}
	found.stale = slices.DeleteFunc(found.stale, func(id int) bool {
		_, hasOne := found.newest[id]
		return !hasOne && w.awaitsFirstRun(ctx, t, a, id)
	})
	if len(found.stale) == 0 {
		return nil
	}
	return w.stale(t, a, gate(strings.Join(lists.Map(found.stale, found.tooOld), "; ")))
}

// awaitsFirstRun reports whether a guest's config is recent, and newer than the job's last run on its node. Proxmox VE
// keeps no date of creation. A backup that fails writes the config too, but before the job's state. In doubt it is false.
func (w *world) awaitsFirstRun(ctx context.Context, t module.Target, a backupJobArgs, id int) bool {
	g, _ := w.guest(id)
	r, err := members.Try(ctx, t, g.Node, transport.Command{
		Script: `stat -c %Y "/var/lib/pve-manager/jobs/vzdump-$1.json" /etc/pve/local/*/"$2.conf"`, Argv: []string{a.ID, g.ID},
		Timeout: 15 * time.Second,
	})
	if err != nil {
		return false
	}
	var ran, written int64
	if _, err := fmt.Sscan(string(r.Stdout), &ran, &written); err != nil {
		return false
	}
	return written > ran && w.Now.Sub(time.Unix(written, 0)) < a.NewestWithin
}

func (w *world) stale(t module.Target, a backupJobArgs, refusal *module.Refusal) error {
	t.Output().Found(finding.Finding{
		Subject: "backup job " + a.ID, State: finding.Failing,
		Text: fmt.Sprintf("recent backups of job %s are missing: %s", a.ID, refusal.Saw),
	})
	if a.OnStale == "warn" || t.Situation().Comparing {
		return nil
	}
	return module.Refusals{refusal}
}

func (f ages) tooOld(id int) string { return storage.TooOld(id, f.newest[id].Time, f.now, f.limit) }

func readBackupJob(ctx context.Context, t module.Target, a backupJobArgs) (backupJobOut, error) {
	out := backupJobOut{Covered: []int{}, Newest: map[string]int64{}, Stale: []int{}}
	s, err := backupJobs.Open(ctx, t)
	if err != nil {
		return out, err
	}
	w, err := recentWorld(ctx, s)
	if err != nil {
		return out, err
	}
	out.ID = cmp.Or(a.ID, t.Task())
	job, there := config.FindSection(w.Backups, out.ID)
	if !there || job.Type != "vzdump" {
		return out, nil
	}
	out.Covered = append(out.Covered, storage.Covered(job, w.Guests, w.Pools)...)
	if a.NewestWithin == 0 {
		return out, nil
	}
	found, err := w.readAges(ctx, t, a, job)
	if err != nil {
		if a.OnStale == "warn" || found.absenceAccepted {
			out.Stale = slices.Clone(out.Covered) // nothing is known of any
			return out, nil
		}
		return out, err
	}
	out.Stale = append(out.Stale, found.stale...)
	for _, id := range found.covered {
		if b, there := found.newest[id]; there {
			out.Newest[strconv.Itoa(id)] = b.Time.Unix()
		}
	}
	return out, nil
}
