package storage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// retention has the values of prune-backups, such as keep-daily.
type retention map[string]string

// retention is the rule by which a backup with some options prunes a storage.
func (n *Node) retention(s pvetool.Section, values map[string]string) retention {
	if values["remove"] == "0" {
		return nil
	}
	rule := cmp.Or(values["prune-backups"], s.Values["prune-backups"])
	if most := s.Values["maxfiles"]; rule == "" && most != "" && n.n.Release().Major() < 9 {
		rule = "keep-last=" + most
	}
	return pvecfg.Properties(rule)
}

// periods are the options of a retention, in the order in which they apply. Each has the layout that names a period.
var periods = []struct{ option, layout string }{
	{"keep-last", time.DateTime}, {"keep-hourly", "2006-01-02 15"}, {"keep-daily", time.DateOnly},
	{"keep-weekly", ""}, {"keep-monthly", "2006-01"}, {"keep-yearly", "2006"},
}

func periodOf(ctime int64, layout string) string {
	at := time.Unix(ctime, 0).UTC()
	if layout == "" {
		return fmt.Sprint(at.ISOWeek())
	}
	return at.Format(layout)
}

// expired returns the times of a guest's backups that are not kept (pve-storage, prune_mark_backup_group).
func (r retention) expired(times []int64) (expired []int64) {
	slices.Sort(times)
	slices.Reverse(times)
	var kept []int64
	for _, p := range periods {
		count, _ := strconv.Atoi(r[p.option]) // a missing option keeps nothing
		earlier := len(kept)
		for _, t := range times {
			covering := slices.IndexFunc(kept, func(k int64) bool { return periodOf(k, p.layout) == periodOf(t, p.layout) })
			switch {
			case slices.Contains(expired, t), covering >= 0 && covering < earlier:
			case covering >= 0:
				expired = append(expired, t)
			case len(kept)-earlier < count:
				kept = append(kept, t)
			}
		}
	}
	if kept == nil || r["keep-all"] == "1" {
		return nil
	}
	return slices.DeleteFunc(times, func(t int64) bool { return slices.Contains(kept, t) })
}

// add stores a backup on a Backup Server, and prunes its group. The caller holds the world's lock.
func (e *export) add(b Backup, r retention) {
	e.backups = append(e.backups, b)
	inGroup := func(other Backup) bool {
		return other.Kind == b.Kind && other.ID == b.ID && other.Namespace == b.Namespace
	}
	var times []int64
	for _, other := range e.backups {
		if inGroup(other) {
			times = append(times, other.Time.Unix())
		}
	}
	expired := r.expired(times)
	e.backups = slices.DeleteFunc(e.backups, func(other Backup) bool { return inGroup(other) && slices.Contains(expired, other.Time.Unix()) })
}

// prune deletes the expired backup files of a guest.
func (n *Node) prune(v *vfs.View, s pvetool.Section, id int, r retention) error {
	items, err := n.itemsOf(v, s, "backup")
	if err != nil {
		return err
	}
	volumes := map[int64]string{}
	for _, i := range items {
		if i.vmid == id && !i.protected {
			volumes[i.ctime] = strings.TrimPrefix(i.volid, s.ID+":")
		}
	}
	for _, ctime := range r.expired(slices.Collect(maps.Keys(volumes))) {
		path, err := volumePath(s, volumes[ctime])
		if err != nil {
			return err
		}
		if err := v.Remove(path); err != nil {
			return err
		}
	}
	return nil
}
