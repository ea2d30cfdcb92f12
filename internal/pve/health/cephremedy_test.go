package health

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/assert"
)

func TestRemediesOfCephNameWhatIsThere(t *testing.T) {
	r := Report{States: nodestate.Nodes{{Name: "pve2", State: nodestate.Rebooting, OutOfService: true, Run: "R", Running: true}}}
	for _, c := range []struct {
		check   string
		problem checks.Problem
		want    string
	}{
		{"OSDMAP_FLAGS", ceph.FlagProblem("noscrub", ""), "ceph osd unset noscrub$"},
		{"OSDMAP_FLAGS", ceph.FlagProblem("pausewr", ""), "ceph osd unset pause$"},
		{"OSD_FLAGS", ceph.FlagProblem("noout", "pve1"), "ceph osd unset-group noout pve1$"},
		{"OSD_FLAGS", ceph.FlagProblem("noup", "pve2"), "ceph osd unset-group noup pve2$"},
		{"OSD_FLAGS", ceph.FlagProblem("noout", "pve2"), "^leave the flag set"},
		{"MON_DOWN", ceph.MonProblem("pve3.lab"), "systemctl start ceph-mon@pve3.lab$"},
		{"OSD_DOWN", ceph.OSDProblem(12), "systemctl start ceph-osd@12$"},
		{"SOMETHING_NEW", ceph.Problem("SOMETHING_NEW", ""), "explains SOMETHING_NEW$"},
	} {
		f := pve.Finding{Fault: c.problem, Remedy: cephRemedy(c.check)}
		assert.Regexp(t, c.want, r.fitCephRemedy(f, Snapshot{shared: -1}), c.problem.Name())
	}
}
