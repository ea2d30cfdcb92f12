package engine

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/assert"
)

func TestTheLastSoakLeavesTimeOnlyForDisruptiveWork(t *testing.T) {
	task := func(block string, risk module.Risk) TaskPlan {
		return TaskPlan{Block: block, Hosts: []HostPlan{{Changes: []module.Change{{Risk: risk}}}}}
	}
	var harmless module.Risk
	for name, c := range map[string]struct {
		later TaskPlan
		most  time.Duration
	}{
		"a check":       {later: task("", harmless)},
		"a restart":     {later: task("", module.RiskDisruptive), most: 5 * time.Minute},
		"another block": {later: task("others", harmless), most: 5 * time.Minute},
	} {
		plan := &Plan{Tasks: []TaskPlan{task("nodes", module.RiskDisruptive), c.later}}
		now := time.Now()
		p := rollingSnapshot{block: &Rolling{Name: "nodes"}, now: now, began: now, scheduleEnds: now.Add(10 * time.Minute)}
		most, isLimited := p.timeForLastSoak(plan)
		assert.Equal(t, c.most, most, name)
		assert.Equal(t, c.most > 0, isLimited, name)
	}
}
