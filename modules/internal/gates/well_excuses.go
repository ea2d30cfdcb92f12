package gates

import (
	"strings"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// inactiveProblem names an inactive storage. One that is a folder may have been mounted by hand.
func (w well) inactiveProblem(s storage.State) checks.Problem {
	p := pve.StorageProblem(w.f.Node, s.ID)
	if s.Type != "dir" && s.Type != "btrfs" {
		return p
	}
	return pve.Foreseen(p, "storage:"+s.ID)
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
