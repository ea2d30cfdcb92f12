package summary_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/stretchr/testify/require"
)

func patching(rows ...module.PatchedGuest) *summary.Builder {
	var b summary.Builder
	for _, row := range rows {
		b.Add(event.Event{Body: row})
	}
	return &b
}

func TestMachinesThatNeedAttentionComeFirst(t *testing.T) {
	all := patching(
		module.PatchedGuest{Guest: "skipped", Result: module.PatchSkipped},
		module.PatchedGuest{Guest: "z", Result: module.PatchUpdated},
		module.PatchedGuest{Guest: "a", Result: module.PatchUpdated},
		module.PatchedGuest{Guest: "accepted", Result: module.PatchNotPatched, Accepted: true},
		module.PatchedGuest{Guest: "late", Result: module.PatchNotAttempted},
		module.PatchedGuest{Guest: "reboot", Result: module.PatchUpToDate, NeedsReboot: true},
		module.PatchedGuest{Guest: "dead", Result: module.PatchNotPatched},
		module.PatchedGuest{Guest: "broken", Result: module.PatchFailed},
		module.PatchedGuest{Guest: "future", Result: "of a later release"},
	).Patched()
	names := func(match func(summary.Machine) bool) []string {
		return lists.Map(lists.Filter(all, match), summary.Machine.Name)
	}
	require.Equal(t, []string{"future", "broken", "dead", "reboot", "late", "accepted", "z", "a", "skipped"}, lists.Map(all, summary.Machine.Name))
	require.Equal(t, []string{"future", "broken", "dead", "reboot", "late"}, names(summary.Machine.NeedsAttention))
	require.Equal(t, []string{"future", "broken", "dead", "late"}, names(summary.Machine.IsBehind))
}

func TestARowKeepsThePackagesOfEarlierAttempts(t *testing.T) {
	type packages = []module.PatchedPackage
	first := packages{{Name: "libc6", From: "1", To: "2"}, {Name: "sudo", From: "1", To: "2"}}
	resumed := module.PatchedGuest{Guest: "ct 200", Result: module.PatchUpdated, Packages: packages{{Name: "libc6", From: "2", To: "3"}, {Name: "new", To: "1"}}}
	after := func(result module.PatchResult) *summary.Builder {
		return patching(module.PatchedGuest{Guest: "ct 200", Result: result, Packages: first}, module.PatchedGuest{Guest: "ct 200", Result: module.PatchNotAttempted}, resumed)
	}
	require.Equal(t, packages{{Name: "libc6", From: "1", To: "3"}, first[1], resumed.Packages[1]}, after(module.PatchFailed).Patched()[0].Packages)
	require.Equal(t, resumed.Packages, after(module.PatchRolledBack).Patched()[0].Packages)

	end := after(module.PatchFailed).Complete(time.Time{}, event.RunDone{})
	require.Equal(t, []module.PatchedGuest{{Guest: "ct 200", Result: module.PatchUpdated}}, end.Summary.Patched)
}
