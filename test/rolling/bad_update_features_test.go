package rolling_test

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/lab"
)

// The features of a night. A failure or an absence counts only if it has happened on the lab.
const (
	goodUpdate         = "failure: none"
	incident           = "failure: an incident"
	failedHook         = "failure: a hook"
	closedGate         = "failure: a gate"
	failedInstallation = "failure: the installation"

	failsFirst    = "failing node: first"
	failsInMiddle = "failing node: middle"
	failsLast     = "failing node: last"
	freeOrder     = "failing node: any, in pxrun's own order"

	newRelease = "packages: a whole release"
	newKernel  = "packages: kernel"
	newManager = "packages: pve-manager"
	newQEMU    = "packages: QEMU"
	sameQEMU   = "packages: pve-manager without QEMU"

	haVM        = "HA: a VM"
	haContainer = "HA: a container"

	frequentJob = "replication: a frequent job"
	dailyJob    = "replication: a daily job"
	disabledJob = "replication: a disabled job"
	acceptedJob = "replication: an accepted job"

	withGate  = "site: a gate"
	withHooks = "site: hooks"

	slowNode    = "away: a slow node"
	lateAdmin   = "away: a late admin"
	longAbsence = "away: more than 15 minutes"

	upgradeSucceeds    = "end: the upgrade succeeds"
	automaticRollback  = "end: an automatic rollback"
	adviceAtOnce       = "end: the first advice"
	adviceAfterRelease = "end: a release, another try, and the first advice"
	advisedRollback    = "advice: a rollback"
	advisedRepair      = "advice: a repair"
)

var features = []string{
	goodUpdate, incident, failedHook, closedGate, failedInstallation, failsFirst, failsInMiddle, failsLast, freeOrder,
	newRelease, newKernel, newManager, newQEMU, sameQEMU, haVM, haContainer, frequentJob, dailyJob, disabledJob, acceptedJob,
	withGate, withHooks, slowNode, lateAdmin, longAbsence,
	upgradeSucceeds, automaticRollback, adviceAtOnce, adviceAfterRelease, advisedRollback, advisedRepair,
}

// count notes that the night has a feature.
func (n *night) count(feature string) { n.features.Store(feature, true) }

func (n *night) hasFeature(feature string) bool {
	_, has := n.features.Load(feature)
	return has
}

// countSetting counts the features that are known when the first run has ended.
func (n *night) countSetting() {
	e := n.setting
	hasHA := func(container bool) bool {
		return slices.ContainsFunc(n.shape.guests, func(g placed) bool { return g.ha && (g.Type == "lxc") == container })
	}
	hasVMJob := slices.ContainsFunc(n.shape.guests, func(g placed) bool { return g.ID == replicated })
	for feature, has := range map[string]bool{
		sameQEMU:    e.has(newManager) && !e.has(newQEMU),
		haVM:        hasHA(false),
		haContainer: hasHA(true),
		frequentJob: hasVMJob || e.job.schedule != "" && e.job.schedule != dailySchedule && !e.job.disabled,
		dailyJob:    e.job.schedule == dailySchedule,
		disabledJob: e.job.disabled,
		withGate:    e.gate,
		withHooks:   e.hooks,
	} {
		if has {
			n.count(feature)
		}
	}
	for _, feature := range e.packages {
		n.count(feature)
	}
	if slices.ContainsFunc(n.w.lab.Faults(), func(f lab.Fault) bool { return f.Kind == "slow" && f.Hits > 0 }) {
		n.countAbsence()
	}
	if !n.oracle.hasShown() {
		n.count(goodUpdate)
		return
	}
	n.count(cmp.Or(n.oracle.symptom.feature, incident))
	n.count(cmp.Or(e.failing, freeOrder))
}

func (n *night) countAbsence() {
	n.count(n.setting.absence)
	if n.setting.away >= staleAfter {
		n.count(longAbsence)
	}
}

// tally counts the drawn nights, and those with each feature.
type tally struct {
	mu     sync.Mutex
	nights int64
	with   map[string]int
}

func (t *tally) add(features []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nights++
	for _, feature := range features {
		t.with[feature]++
	}
}

func (t *tally) print(w io.Writer) {
	fmt.Fprintf(w, "Nights with each feature, of %d drawn:\n", t.nights)
	for _, feature := range features {
		fmt.Fprintf(w, "%6d  %s\n", t.with[feature], feature)
	}
	printExceptions(w, t.nights)
}
