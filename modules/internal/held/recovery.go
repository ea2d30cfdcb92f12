package held

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// RecoveryFile exists while a recovery is open. RecoveryChange is the ID of the change that writes it.
const (
	RecoveryFile   = health.RecoveryFile
	RecoveryFormat = 1
	RecoveryChange = "recovery"
)

// Recovery is the content of RecoveryFile.
type Recovery struct {
	Format int `json:"format"`
	// Since is when it began, and Newest the time of the newest backup that the originals had, in seconds since 1970.
	Since  int64 `json:"since"`
	Newest int64 `json:"newest"`
	// Storages hold the backups of the Guests that were lost, whether they are back or not.
	Storages []string `json:"storages"`
	Guests   []int    `json:"guests"`
	// Back are the settings that its end makes.
	Back []Setting `json:"back,omitempty"`
	// Sources are the backups that guests are restored from.
	Sources map[int]Source `json:"sources,omitempty"`
}

// Source is a backup, with its time in seconds since 1970.
type Source struct {
	Backup string `json:"backup"`
	Time   int64  `json:"time"`
	// Retired says that the guest's backups had ended long before the others.
	Retired bool `json:"retired,omitempty"`
	// Lacks lists the slots of the volumes that are not in the backup.
	Lacks string `json:"lacks,omitempty"`
}

// Setting is an option of an object of the API.
type Setting struct {
	Path   string `json:"path"`
	Option string `json:"option"`
	Value  string `json:"value"`
}

// Recovered is a guest of an open recovery. It may still be missing.
func Recovered(id int) Thing { return Thing{"recovered", strconv.Itoa(id)} }

// Backups is a storage with the backups of an open recovery.
func Backups(storage string) Thing { return Thing{"backups", storage} }

// BackupJob is what holds a job for some guests, or for any if it names none. Its storage alone does not say enough:
// another one may lead to the same datastore.
func BackupJob(storage string, guests []int) []Thing {
	things := []Thing{Backups(storage)}
	for _, id := range guests {
		things = append(things, Recovered(id))
	}
	if len(guests) == 0 {
		things = append(things, anyRecovered)
	}
	return things
}

var anyRecovered = Thing{"recovered", "any"}

const byRecovery = "a recovery is in progress (finish it with pxrun apply recover_complete)"

func (r Recovery) holds(thing Thing) bool {
	id, _ := strconv.Atoi(thing.name) // no guest has the ID 0
	switch thing {
	case anyRecovered:
		return len(r.Guests) > 0
	case Recovered(id):
		return slices.Contains(r.Guests, id)
	case Backups(thing.name):
		return slices.Contains(r.Storages, thing.name)
	}
	return false
}

func (h holders) addRecovery(content string) error {
	var r Recovery
	err := json.Unmarshal([]byte(content), &r)
	for _, id := range r.Guests {
		h[Recovered(id)], h[anyRecovered] = byRecovery, byRecovery
	}
	for _, storage := range r.Storages {
		h[Backups(storage)] = byRecovery
	}
	return err
}

// opens reports whether an earlier task opens a recovery that holds one of the things.
func opens(t module.Target, things []Thing) bool {
	r, _ := forecast.Last[Recovery](forecast.About(t, RecoveryChange))
	return slices.ContainsFunc(things, r.holds)
}

// Restorer is the arguments of a task that may be the step in which a recovery restores its guests.
type Restorer interface{ RestoresGuests() bool }

// WhileGuestsReturn is Back for a change that could keep any guest of a recovery from being restored. It also holds for
// the tasks that come before the recovery's record is written.
func WhileGuestsReturn(ctx context.Context, t module.Target, change string) (bool, error) {
	for _, args := range depends.Declared[Restorer](t) {
		if args.RestoresGuests() {
			t.Output().Found(finding.Finding{Subject: change, State: finding.Pending, Text: change + " is skipped: " + byRecovery})
			return true, nil
		}
	}
	return Back(ctx, t, change, anyRecovered)
}

// StillLost reports whether a guest that does not exist belongs to an open recovery, and no earlier task brings it back.
// It then reports that a change is left out.
func StillLost(ctx context.Context, t module.Target, change string, id int) (bool, error) {
	if forecast.LastOf(t, "guest/"+strconv.Itoa(id)) != nil {
		return false, nil
	}
	return Back(ctx, t, change, Recovered(id))
}

// LeftStopped reports whether a guest belongs to an open recovery that does not start it. It then reports that a change
// is left out. runs is asked only about such a guest.
func LeftStopped(ctx context.Context, t module.Target, change string, id int, runs func() bool) (bool, error) {
	if by, err := By(ctx, t, Recovered(id)); by == "" {
		return false, err
	}
	guest, earlier := "guest/"+strconv.Itoa(id), forecast.Of(t)
	if earlier.Changes(guest+"/start") || (!earlier.Changes(guest+"/finish") && runs()) {
		return false, nil
	}
	return Back(ctx, t, change, Recovered(id))
}
