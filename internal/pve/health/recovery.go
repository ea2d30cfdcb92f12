package health

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// RecoveryFile exists while a recovery is open.
const RecoveryFile = "/etc/pve/priv/pxrun-recovery.json"

var recoveryReads = []frame.Read{
	read("u_recovery", "cat "+RecoveryFile), keysRead, guestLinesRead,
}

// Recovery says what would come back if the cluster were lost now. Each guest is recoverable, unrecoverable or unknown.
type Recovery struct {
	// Error says why nothing is known.
	Error         string   `json:"error,omitempty"`
	Recoverable   int      `json:"recoverable"`
	Unrecoverable []string `json:"unrecoverable,omitempty"`
	// Unknown may have a backup on a storage that could not be listed, or are on a node that has not joined.
	Unknown []string `json:"unknown,omitempty"`
	// LeftOut are, by guest, the disks and mount points that are outside its backups.
	LeftOut map[string][]string `json:"left_out,omitempty"`
	// Oldest is the oldest of the backups that a recovery would take.
	Oldest *RecoveryPoint `json:"oldest,omitempty"`
	// Encrypted says that one of these backups needs a key.
	Encrypted bool `json:"encrypted,omitempty"`
	// Open says that a recovery has not been confirmed as complete.
	Open      bool      `json:"open,omitempty"`
	OpenSince time.Time `json:"open_since,omitzero"`
}

// RecoveryPoint is a backup. Type is vm or ct.
type RecoveryPoint struct {
	Guest  string        `json:"guest"`
	Type   string        `json:"type"`
	Volume string        `json:"volume"`
	Time   time.Time     `json:"time"`
	Age    time.Duration `json:"age_ns"`
}

// loss is why a guest could not be recovered.
type loss struct{ fault, why, remedy string }

var (
	noJob     = loss{"", "are not in any enabled backup job", "add the guests to a backup job, for example with the module backup_job"}
	noStorage = loss{"", "have no backup outside the cluster", "back up the guests to a Backup Server or to a network share outside the cluster"}
	damaged   = loss{"damaged", "have only damaged backups", "back up the guests again, and check the disks of the storage"}
	noKey     = loss{"key", "need an encryption key that their backup storage does not have", "restore the storage's old key, or back up the guests again"}
)

// recovery returns the unrecoverable guests by their reason.
func (u *Maintenance) recovery(s Snapshot, lists *BackupLists) map[loss][]string {
	r := &u.Recovery
	if !s.decided() {
		r.Error = "no quorate node is reachable"
		return nil
	}
	source := s.Nodes[s.shared]
	u.openRecovery(source)
	if r.Error = source.missingForBackups(); r.Error != "" {
		return nil
	}
	usable, lost, complete := lists.sortOut(source)
	options, by := source.guestOptions(), map[loss][]string{}
	for _, g := range source.Guests {
		b, found := storage.Choose(usable[g.ID], time.Time{}, false)
		switch {
		case found:
			r.add(g.ID, b, source.Time, leftOut(options[g.ID]))
		case !complete:
			r.Unknown = append(r.Unknown, g.ID)
		default:
			why := noStorage
			if slices.Contains(u.Backups.Uncovered, g.ID) {
				why = noJob
			}
			why = cmp.Or(lost[g.ID], why)
			r.Unrecoverable, by[why] = append(r.Unrecoverable, g.ID), append(by[why], g.ID)
		}
	}
	for _, st := range lists.storages {
		if err := lists.byID[st.ID].err; err != nil && (!st.Is("disable") || len(r.Unknown) > 0) {
			p := recoveryProblem("storage:" + st.ID)
			p.Causes = []checks.Problem{pve.StorageProblem("", st.ID)}
			u.warnOf(p, "cannot list the backups on "+st.ID+": "+err.Error(), "pvesm list "+st.ID, "")
		}
	}
	r.Unknown = append(r.Unknown, guestsApart(s, source)...)
	return by
}

func kindOf(g pve.Guest) string { return map[string]string{"qemu": "vm", "lxc": "ct"}[g.Type] }

func (r *Recovery) add(id string, b storage.Backup, now time.Time, leftOut []string) {
	r.Recoverable++
	r.Encrypted = r.Encrypted || b.Key != ""
	if r.Oldest == nil || b.Time.Before(r.Oldest.Time) {
		r.Oldest = &RecoveryPoint{id, b.Kind, b.Volume, b.Time.UTC(), max(now.Sub(b.Time), 0)}
	}
	if len(leftOut) > 0 {
		if r.LeftOut == nil {
			r.LeftOut = map[string][]string{}
		}
		r.LeftOut[id] = leftOut
	}
}

// sortOut gives, by guest, the usable backups on all storages, and why others are of no use.
func (l *BackupLists) sortOut(source Node) (usable map[string][]storage.Backup, lost map[string]loss, complete bool) {
	usable, lost, complete = map[string][]storage.Backup{}, map[string]loss{}, true
	for _, st := range l.storages {
		complete = complete && l.byID[st.ID].err == nil
		for _, b := range source.usableBackups(st, l.byID[st.ID].backups, lost) {
			id := strconv.Itoa(b.Guest)
			usable[id] = append(usable[id], b)
		}
	}
	return usable, lost, complete
}

// warnOfLosses also names the guests that lack a job or its run, unless their loss has said so.
func (u *Maintenance) warnOfLosses(by map[loss][]string) {
	for _, l := range []loss{noKey, damaged, noStorage, noJob} {
		u.warnOfBackups(by[l], l.fault, pve.Finding{
			Check: "recovery", Group: "guests that cannot be restored after a disaster because they " + l.why, Remedy: l.remedy,
		})
	}
	others := func(ids []string, named loss, saw, look, remedy string) {
		ids = lists.Without(ids, by[named]...)
		u.warnOfBackups(ids, "", pve.Finding{Check: "backup", Group: saw, Look: look, Remedy: remedy})
	}
	others(u.Backups.Never, noStorage, "guests in a backup job that have no recorded backup",
		"pvenode task list --typefilter vzdump", "run the job, or wait for its first run")
	others(u.Backups.Uncovered, noJob, "guests without an enabled backup job", "cat /etc/pve/jobs.cfg", noJob.remedy)
	partly := lists.Map(slices.Sorted(maps.Keys(u.Recovery.LeftOut)), func(id string) string {
		return id + " (" + strings.Join(u.Recovery.LeftOut[id], " ") + ")"
	})
	u.warnOfBackups(partly, "partial", pve.Finding{
		Severity: pve.Info, Check: "recovery", Group: "guests with a disk or mount point that is excluded from backups",
		Remedy: "set backup=1 on each disk or mount point whose data you need. Back up bind mounts separately",
	})
}

func recoveryProblem(subject string) checks.Problem {
	return checks.Problem{Check: "recovery", Subject: subject}
}

func (u *Maintenance) openRecovery(n Node) {
	text, why := n.answers.Get("u_recovery").Found()
	if why != "" {
		u.warnOf(recoveryProblem(subjectUnread), "cannot check for an unfinished recovery: "+why, "cat "+RecoveryFile, "")
	}
	if text == nil {
		return
	}
	var record struct {
		Since  int64
		Guests []int
	}
	u.Recovery.Open = true
	saw := "a recovery is unfinished"
	if json.Unmarshal(text, &record) == nil && record.Since > 0 {
		u.Recovery.OpenSince = time.Unix(record.Since, 0).UTC()
		saw += ", started " + u.Recovery.OpenSince.Format("2006-01-02 15:04 MST")
	}
	u.warnOf(recoveryProblem("open"), saw+": the recovered guests are not backed up", "cat "+RecoveryFile, "finish the recovery with pxrun apply recover_complete")
	jobs, _ := backupJobs(n) // the check of backups reports an error
	for _, job := range jobs {
		if lists.Overlap(job.guests, record.Guests) {
			u.warnOf(recoveryProblem("job:"+job.id),
				"backup job "+job.id+" covers guests of the unfinished recovery, and may prune their old backups",
				"cat /etc/pve/jobs.cfg", "disable the job, or run pxrun apply recover again")
		}
	}
}
