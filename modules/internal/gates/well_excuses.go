package gates

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// foreseen lets the acceptance of a finding about the next boot cover the problem that it predicts.
func (w well) foreseen(p checks.Problem, finding string) checks.Problem {
	p.Causes = append(slices.Clone(p.Causes), checks.Problem{Check: "next_boot", Node: w.f.Node, Subject: finding})
	return p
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
