package kinds_test

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// Between a review and its apply, package lists age, a guest refreshes its own, and apt's cache fills.
func TestDriftingFiguresDoNotMakeASavedPlanStale(t *testing.T) {
	t.Parallel()
	for runbook, argument := range map[string]string{"guest_upgrade": `tags=["patch"]`, "rolling_upgrade": "containers=auto"} {
		t.Run(runbook, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSiteWith(t, 0, 3, func(spec *lab.Spec, formed *lab.Formed) {
					spec.Hosts = append(spec.Hosts, lab.HostSpec{Name: "inside", Address: "192.0.2.100"})
					formed.Guests = map[string][]guest.Spec{"pve1": {{
						ID: 200, Type: "lxc", MemoryMiB: 64, Running: true, Tags: []string{"patch"}, System: "inside",
						Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}},
					}}}
				})
				defer s.close()
				s.prepareUpgrades()
				s.offerUpdates("pve-docs=9.9.7", "pve-manager=9.9.7")
				file := filepath.Join(s.dir, "saved.plan")
				s.expect(0, "plan", runbook, "--arg", argument, "--out", file, "-i", s.dir)

				require.NoError(t, s.lab.Clock().Sleep(t.Context(), 20*time.Minute))
				s.shell("pct exec 200 -- apt-get update; apt-get install --yes --download-only pve-docs")
				s.expect(0, "apply", file)
			})
		})
	}
}
