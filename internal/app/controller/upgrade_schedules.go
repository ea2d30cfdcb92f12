package controller

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/runbooks"
)

const defaultUpgradeRunbook = "rolling_upgrade"

// UpgradeSchedules are the enabled schedules that install updates on a cluster.
func UpgradeSchedules(doc *runbooks.Document, cluster string) []runbooks.Schedule {
	return lists.Filter(doc.Schedules, func(sch runbooks.Schedule) bool {
		if !sch.Enabled || sch.Drift || sch.Cluster != cluster {
			return false
		}
		_, calls := upgradeCall(doc, sch.Runbook)
		return calls || isRollingUpgrade(doc, sch.Runbook)
	})
}

// isRollingUpgrade reports whether the tasks of a runbook drain nodes and upgrade them.
func isRollingUpgrade(doc *runbooks.Document, name string) bool {
	book, _ := doc.Runbook(name)
	if book == nil { // it is built only when it is named
		return name == defaultUpgradeRunbook || slices.Contains(runbookInfo(doc, name).Uses, defaultUpgradeRunbook)
	}
	modules := lists.Map(book.Tasks(), func(t *engine.Task) string { return t.Module.Spec().Name })
	return slices.Contains(modules, "drain") && slices.Contains(modules, "upgrade")
}

// upgradeCall finds the place where a Lua runbook calls an upgrade by name.
func upgradeCall(doc *runbooks.Document, name string) (lua.Use, bool) {
	script := doc.ScriptOf(name)
	if script == nil || script.Code == nil {
		return lua.Use{}, false
	}
	return lists.Find(script.Code.Uses(), func(u lua.Use) bool { return u.Name == "task" && isRollingUpgrade(doc, calledName(u)) })
}
