package rolling_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

// Three HA guests leave pve1. pve2 has two small guests that are not under HA, pve3 a big one.
func TestScenarioEachSchedulerIsPredicted(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ release, scheduler, want string }{
		{"8.4.14", "static", "[pve2 pve3 pve3]"},
		{"9.1.8", "static", "[pve2 pve2 pve2]"},
		{"9.1.8", "basic", "[pve3 pve2 pve3]"},
		{"9.1.8", "dynamic", "[pve2 pve3 pve3]"}, // the lab's nodes report equal loads
	} {
		t.Run(c.release+" "+c.scheduler, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := labkit.New(t, 3, func(s *lab.Spec) {
					for i := range s.Hosts {
						s.Hosts[i].PVE = c.release
					}
					s.Hosts = append(s.Hosts, lab.HostSpec{Name: "nas", Address: "192.0.2.90", Exports: []storage.Export{{Kind: "nfs", Name: "/srv/san"}}})
				})
				tgt.Form()
				tgt.Must("pve1", "pvesm add nfs san --server 192.0.2.90 --export /srv/san --content images && pvesh set /cluster/options --crs ha="+c.scheduler)
				for i, g := range []struct {
					node       string
					mib, cores int
				}{{"pve1", 2048, 2}, {"pve1", 512, 1}, {"pve1", 512, 1}, {"pve2", 128, 1}, {"pve2", 128, 1}, {"pve3", 8192, 8}} {
					spec := guest.Spec{ID: 100 + i, Running: true, MemoryMiB: g.mib, Cores: g.cores, Disks: []guest.Disk{{Storage: "san", SizeGiB: 1}}}
					require.NoError(t, tgt.Lab.AddGuest(t.Context(), g.node, spec))
				}
				tgt.Must("pve1", "for id in 100 101 102; do ha-manager add vm:$id; done")
				tgt.Eventually("pve1", "[ $(ha-manager status | grep -c ', started)') = 3 ]")
				plans := rolling.Targets(situation(t, tgt), "pve1", nil)

				tgt.Must("pve1", "ha-manager crm-command node-maintenance enable pve1")
				tgt.Eventually("pve1", "! ha-manager status | grep -q '^service.*(pve1,'")
				var predicted, seen []string
				for _, p := range plans {
					predicted, seen = append(predicted, p.To), append(seen, tgt.Lab.Guests().Where(p.ID)...)
				}
				require.Equal(t, c.want, fmt.Sprint(seen))
				require.Equal(t, seen, predicted)
			})
		})
	}
}
