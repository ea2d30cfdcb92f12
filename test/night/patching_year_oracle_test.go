package night_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/stretchr/testify/require"
)

// This file judges a run of a year of patching by the guests' own package databases, files and services.

// runEnd is what one process of a run has reported.
type runEnd struct {
	Status  string
	Summary struct{ Patched []module.PatchedGuest }
	// rows are those of this process, and Summary.Patched those of the whole run.
	rows      []module.PatchedGuest
	run       string
	hasWindow bool
}

func readRunEnd(t *testing.T, events string) (end runEnd) {
	for line := range strings.Lines(events) {
		var head struct{ Type, Run string }
		if json.Unmarshal([]byte(line), &head) != nil {
			continue
		}
		switch head.Type {
		case "run_started":
			end.run = head.Run
		case "run_done":
			require.NoError(t, json.Unmarshal([]byte(line), &end))
		}
	}
	end.rows = patchRows(events)
	return end
}

// chart is a guest's state before a run.
type chart struct {
	versions         map[string]string
	isUnverified     bool
	boots, rollbacks int
}

func (y *patchYear) examine() map[*patient]chart {
	charts := map[*patient]chart{}
	for _, p := range y.patients {
		charts[p] = chart{y.versionsOf(p), y.isUnverified(p), y.bootsOf(p.id), y.rollbacksOf(p)}
	}
	return charts
}

func (y *patchYear) versionsOf(p *patient) map[string]string {
	versions := map[string]string{}
	for _, installed := range y.machineOf(p).InstalledPackages() {
		versions[installed.Name] = installed.Version
	}
	return versions
}

func (y *patchYear) isUnverified(p *patient) bool {
	config := y.file("pve1", fmt.Sprintf("/etc/pve/nodes/%s/%s/%d.conf", p.node, map[bool]string{true: "qemu-server", false: "lxc"}[p.isVM], p.id))
	return strings.Contains(config, "[pxrun-patch") || y.file(p.system, "/var/lib/pxrun-upgrade") != ""
}

func (y *patchYear) rollbacksOf(p *patient) int {
	log := y.file(p.node, "/var/log/pve/tasks/index") + y.file(p.node, "/var/log/pve/tasks/active")
	return len(lists.SortedSet(regexp.MustCompile(fmt.Sprintf(`UPID:\S*rollback:%d:`, p.id)).FindAllString(log, -1)))
}

func (y *patchYear) patientOf(row module.PatchedGuest) *patient {
	return lists.First(y.patients, func(p *patient) bool { return strings.Fields(row.Guest)[1] == fmt.Sprint(p.id) })
}

func isCurrent(row module.PatchedGuest) bool {
	return row.Result == module.PatchUpdated || row.Result == module.PatchUpToDate
}

func isFailed(row module.PatchedGuest) bool {
	return row.Result == module.PatchFailed || row.Result == module.PatchRolledBack
}

// judgeWrites allows a guest to lose only what it wrote during a bad installation, and only if the admin has asked for rollbacks.
func (y *patchYear) judgeWrites(before map[*patient]chart) {
	for _, p := range y.patients {
		wasRolledBack := y.rollbacksOf(p) > before[p].rollbacks
		if wasRolledBack {
			require.True(y.t, y.rollback != "0s" && p.badVersions != nil, "%s was rolled back", p.key())
		} else {
			p.writes = append(p.writes, p.unsure...)
		}
		p.unsure = nil
		for _, name := range p.writes {
			require.Equal(y.t, "paid", y.file(p.system, name), "%s has lost a write", p.key())
		}
		if y.reboot == "never" && !wasRolledBack {
			require.Equal(y.t, before[p].boots, y.bootsOf(p.id), "%s has booted", p.key())
		}
	}
}

func (y *patchYear) judge(before map[*patient]chart, end runEnd) {
	y.judgeWrites(before)
	y.counts["run: "+end.Status]++
	require.Len(y.t, end.Summary.Patched, len(y.patients), "each guest has a row")
	failures := len(lists.Filter(end.rows, isFailed))
	require.LessOrEqual(y.t, failures, 1, "nothing is installed after a failure")
	var isLeft, isUnpatched bool
	for _, row := range end.Summary.Patched {
		p := y.patientOf(row)
		own, isOwn := lists.Find(end.rows, func(r module.PatchedGuest) bool { return r.Guest == row.Guest })
		if !isOwn {
			require.NotZero(y.t, failures, "the resume has not examined %s", row)
			continue
		}
		y.counts[strings.TrimSpace("row: "+string(own.Result)+" "+own.Problem[strings.LastIndex(own.Problem, ":")+1:])]++
		y.judgeRow(p, own, before[p])
		isLeft = isLeft || own.Result == module.PatchNotAttempted
		isUnpatched = isUnpatched || own.Result == module.PatchFailed || own.Result == module.PatchRolledBack || own.Result == module.PatchNotPatched && !own.Accepted
		if own.Result == module.PatchNotAttempted && failures == 0 {
			require.True(y.t, end.hasWindow, "%s, although no guest has failed and no window has closed", own)
		}
	}
	switch {
	case isUnpatched:
		require.Contains(y.t, []string{"failed", "refused"}, end.Status)
	case isLeft:
		require.Equal(y.t, "deferred", end.Status)
	default:
		require.Contains(y.t, []string{"ok", "changed"}, end.Status)
	}
}

func (y *patchYear) judgeRow(p *patient, row module.PatchedGuest, before chart) {
	t, now := y.t, y.versionsOf(p)
	hasBadVersion := slices.Contains(p.badVersions, now["libc6"])
	_, reason, _ := strings.Cut(strings.TrimPrefix(row.Problem, "patching:"), ":")
	cannotBeVerified := before.isUnverified && (hasBadVersion || p.isOff || slices.Contains(p.troubles, "no_agent"))
	for _, listed := range row.Packages {
		require.Equal(t, now[listed.Name], listed.To, "%s", row)
	}
	for name, version := range now {
		isListed := slices.ContainsFunc(row.Packages, func(listed module.PatchedPackage) bool { return listed.Name == name })
		require.True(t, isListed || version == before.versions[name], "%s omits %s", row, name)
	}
	switch row.Result {
	case module.PatchUpdated, module.PatchUpToDate:
		require.False(t, slices.Contains(p.troubles, "kept_back") || slices.Contains(p.troubles, "dead_repository"), "%s", row)
		require.True(t, row.Result == module.PatchUpdated || maps.Equal(before.versions, now), "%s", row)
		y.requireCurrent(p, row)
	case module.PatchSkipped:
		require.True(t, p.isOff && !before.isUnverified, "%s", row)
	case module.PatchNotPatched:
		isTrue := slices.Contains(p.troubles, reason) || reason == "no_agent" && !p.hasAgent || reason == "no_snapshot" && !p.hasSnapshots
		require.True(t, isTrue || reason == "unfinished" && cannotBeVerified, "%s: %s", row, row.Problem)
		if reason == "kept_back" && p.hasSnapshots {
			y.requireCurrent(p, row)
		}
	case module.PatchFailed:
		require.True(t, hasBadVersion || cannotBeVerified, "%s", row)
		require.True(t, y.isUnverified(p), "%s", row)
	case module.PatchRolledBack:
		require.Greater(t, y.rollbacksOf(p), before.rollbacks, "%s", row)
		require.False(t, hasBadVersion || y.isUnverified(p), "%s", row)
	case module.PatchNotAttempted:
	}
}

// requireCurrent checks that a guest has all updates that it does not hold, and is healthy.
func (y *patchYear) requireCurrent(p *patient, row module.PatchedGuest) {
	now := y.versionsOf(p)
	for name, version := range p.offered {
		if isHeld := p.held && name == "base-files"; isHeld && now[name] != version {
			require.Contains(y.t, row.Detail, name, "%s", row)
		} else {
			require.Equal(y.t, version, now[name], "%s: %s", row, name)
		}
	}
	require.NotContains(y.t, p.badVersions, now["libc6"], "%s", row)
	require.False(y.t, y.isUnverified(p), "%s", row)
	y.must(p.system, `test -z "$(dpkg --audit)"`)
	if p.hasService {
		y.must(p.system, "systemctl is-active shop")
	}
	require.True(y.t, row.NeedsReboot || y.shell(y.t.Context(), p.system, "test ! -e /run/reboot-required") == 0, "%s", row)
}
