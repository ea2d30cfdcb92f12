package gates

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

func isFolder(states []storage.State, id string) bool {
	return slices.ContainsFunc(states, func(s storage.State) bool { return s.ID == id && (s.Type == "dir" || s.Type == "btrfs") })
}

// importedAnyway reports whether a failed unit only imports ZFS pools, and no pool is missing. Several units race to
// import a pool, and the unit of a destroyed pool may stay enabled.
func (w well) importedAnyway(unit string) bool {
	if !strings.HasPrefix(unit, "zfs-import") {
		return false
	}
	imported := map[string]bool{}
	for _, pool := range health.LocalOf(w.f.Node, w.f.Own).Pools() {
		imported[pool.Name] = true
	}
	_, own, _ := strings.Cut(strings.TrimSuffix(unit, ".service"), "@")
	if imported[strings.ReplaceAll(own, `\x2d`, "-")] {
		return true
	}
	for _, pool := range w.o.Before.local.Pools() {
		if !imported[pool.Name] {
			return false
		}
	}
	return w.o.Before.local.KnowsPools()
}

// isOfDownOSD reports whether a failed unit belongs to an OSD that the check of the OSDs reports.
func (w well) isOfDownOSD(unit string) bool {
	if w.f.Ceph == nil || w.f.Ceph.Map == nil {
		return false
	}
	return slices.ContainsFunc(w.f.Ceph.Map.OSDs, func(o ceph.OSD) bool { return !o.Up && o.Unit() == unit })
}

// awaitsRepair reports whether an OSD is still down, as it was before the manual work. A successor with the same ID is another OSD.
func (w well) awaitsRepair(now ceph.OSD) bool {
	if !w.o.AfterManualWork || w.o.Before.osds == nil {
		return false
	}
	was, known := w.o.Before.osds.OSD(now.ID)
	return known && was.UUID == now.UUID && !was.Up && !now.Up
}
