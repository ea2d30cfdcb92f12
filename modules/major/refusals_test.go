package major

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/testkit"
)

func TestNoRepairRunsAptAfterTheSwitch(t *testing.T) {
	for _, c := range []struct {
		stage major.Stage
		apt   bool
		skip  []string
		want  string
	}{
		{major.Old, true, nil, ""},
		{major.Switched, true, nil, "the apt sources already use trixie"},
		{major.Switched, true, []string{"loader"}, ""},
		{major.Switched, false, nil, ""},
	} {
		finding := major.Finding{Name: "loader", Kind: major.Fixable, Repair: &major.Repair{Apt: c.apt}}
		nodes := []surveyedNode{{name: "pve1", stage: c.stage, findings: []major.Finding{finding}}}
		_, err := prepareArgs{Skip: c.skip}.changes(testkit.NewTarget(t, "pve1", nil), nodes)
		testkit.Refused(t, err, c.want)
	}
}
