package storage

import (
	"slices"
	"strings"
	"time"
)

type verification struct{ State string }

func (v verification) of(b Backup) Backup {
	b.Verified, b.Damaged = v.State == "ok", v.State == "failed"
	return b
}

// VerifiedLead is how much older than the newest backup a verified one may be, to be preferred. Verify jobs run weekly
// or more often; beyond that, the loss is certain and the damage is not.
const VerifiedLead = 7 * 24 * time.Hour

// Choose picks the backup that a recovery takes, of those of one guest. It is whole, undamaged, and not from after
// before, unless that is zero. With newest, a verified one is not preferred.
func Choose(backups []Backup, before time.Time, newest bool) (Backup, bool) {
	usable := slices.DeleteFunc(slices.Clone(backups), func(b Backup) bool {
		tooLate := !before.IsZero() && b.Time.After(before)
		return b.Damaged || b.Size == 0 || tooLate
	})
	if len(usable) == 0 {
		return Backup{}, false
	}
	slices.SortStableFunc(usable, newerFirst)
	for _, b := range usable {
		if b.Verified && !newest && b.Kind == usable[0].Kind && usable[0].Time.Sub(b.Time) <= VerifiedLead {
			return b, true
		}
	}
	return usable[0], true
}

// OpensWith reports whether a key may decrypt the backup. key is a fingerprint, AnyKey, or "" for none.
func (b Backup) OpensWith(key string) bool {
	if b.Key == "" {
		return true
	}
	mayFit := key == AnyKey || b.Key == AnyKey || strings.EqualFold(key, b.Key)
	return key != "" && mayFit
}
