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
		onlyCompares := sch.Drift
		if !sch.Enabled || onlyCompares || sch.Cluster != cluster {
			return false
		}
		_, scriptCallsUpgrade := upgradeCall(doc, sch.Runbook)
		return scriptCallsUpgrade || isRollingUpgrade(doc, sch.Runbook)
	})
}

// isRollingUpgrade reports whether the tasks of a runbook drain nodes and upgrade them.
func isRollingUpgrade(doc *runbooks.Document, name string) bool {
	book, _ := doc.Runbook(name)
	// Some runbooks, such as the built-in ones, get their tasks only when a command selects them. Until then, only their
	// names and the runbooks that they use are known.
	if book == nil {
		return name == defaultUpgradeRunbook || slices.Contains(runbookInfo(doc, name).Uses, defaultUpgradeRunbook)
	}
	modules := lists.Map(book.Tasks(), func(t *engine.Task) string { return t.Module.Spec().Name })
	return slices.Contains(modules, "drain") && slices.Contains(modules, "upgrade")
}

// upgradeCall finds the place where a Lua runbook calls an upgrade by name, or else a script that does so.
func upgradeCall(doc *runbooks.Document, name string) (lua.Use, bool) {
	isUpgrade := func(called string) bool { return isRollingUpgrade(doc, called) }
	if call, found := findCall(doc, name, isUpgrade); found {
		return call, true
	}
	return findCall(doc, name, func(called string) bool {
		_, found := findCall(doc, called, isUpgrade)
		return found
	})
}

func findCall(doc *runbooks.Document, name string, wanted func(called string) bool) (lua.Use, bool) {
	script := doc.ScriptOf(name)
	if script == nil || script.Code == nil {
		return lua.Use{}, false
	}
	return lists.Find(script.Code.Uses(), func(u lua.Use) bool { return u.Name == "task" && wanted(calledName(u)) })
}
