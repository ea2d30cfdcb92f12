package report

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestEveryFormOfAPlanShowsRemarks(t *testing.T) {
	var remark engine.GatePlan
	remark.Saw, remark.OK = "vm 100 has a backup", true
	restore := module.Change{Host: "pve1", Action: module.Create, Summary: "restore vm 100"}
	for _, changes := range [][]module.Change{nil, {restore}} {
		host := engine.HostPlan{Host: "pve1", Gates: []engine.GatePlan{remark}, Changes: changes}
		plan := &engine.Plan{Tasks: []engine.TaskPlan{{Step: "backups", Hosts: []engine.HostPlan{host}}}}
		for form, view := range map[string]*planView{"full": {}, "short": {short: true}, "folded": {folded: true}} {
			view.plan = plan
			require.Equal(t, 1, strings.Count(view.render(), remark.Saw), "%s, %d changes", form, len(changes))
		}
	}
}
