package rolling_test

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
)

// exception suspends one check of a night, for one guest or for one occurrence of the symptom. No exception covers
// maintenance mode, noout or pending undos. Add one only for a limit that docs/reference/upgrade-failure-rules.md names.
type exception struct {
	name string
	// Each row has one or two of these conditions.
	hidesHit     func(o *oracle, id int) bool           // the hit leaves no trace; id is the guest that was hit, or 0
	endsTrace    func(o *oracle, d deed) bool           // the deed removes the symptom from its guest
	restarts     func(d deed) bool                      // the deed's guest may be down for a while
	leavesDown   func(d deed) bool                      // the deed's guest may stay down
	stopsRun     func(s shape, d deed, out string) bool // the deed's guest may stop a good update
	refuses      func(n *night, out string) bool        // the setting may stop a good update
	needsAdvice  func(n *night, out string) bool        // the admin may have to follow the advice of this output too
	needsRelease func(n *night, out string) bool        // the admin may have to release the run of this output
	staysMuted   func(n *night, node string) bool       // a hook's change for the node may stay
	keepsUpdate  func(n *night) bool                    // the rollback's own drain may fail
	installs     func(n *night) bool                    // the node may begin to install after the symptom

	nights atomic.Int64 // in which it was used
}

// The oracle and the watch observe these two themselves.
var (
	resumedByMigration = &exception{name: "migration-resumes-paused-vm"}
	unfencedCopy       = &exception{name: "corosync-crash-before-watchdog-is-armed"}
)

var (
	guestRemains = regexp.MustCompile(`guests are running on the node: (vm|ct):\d+`)
	failedReturn = regexp.MustCompile(`migrate ct \d+ \S+ back from (\w+): .* failed while returning to`)
)

var exceptions = []*exception{
	resumedByMigration,
	unfencedCopy,
	{name: "reset-during-planned-reboot", hidesHit: func(o *oracle, _ int) bool {
		return o.symptom.kind == "reset" && o.n.w.watch.restarting()
	}},
	{name: "replication-fails-during-reboot", hidesHit: func(o *oracle, _ int) bool {
		return o.symptom.phase == "replication:sync" && o.n.w.watch.rebooting()
	}},
	{name: "vm-pauses-during-its-migration", hidesHit: func(o *oracle, id int) bool {
		return o.symptom.pauses() && o.pausedInItsMove(id)
	}},
	{name: "backup-of-stopped-vm-pauses", hidesHit: func(o *oracle, id int) bool {
		return o.symptom.pauses() && !o.hasJustRun(id) && o.hasTask(id, runningBackup)
	}},
	{name: "guest-dies-during-its-stop", hidesHit: func(o *oracle, id int) bool {
		return o.symptom.kills() && o.hasTask(id, runningStop)
	}},
	{name: "container-dies-as-its-return-begins", keepsUpdate: func(n *night) bool {
		source := failedReturn.FindStringSubmatch(strings.Join(n.outputs, "\n"))
		return n.oracle.symptom.kills() && source != nil && source[1] == n.badFault().Target
	}},
	{name: "agent-never-answered", hidesHit: func(o *oracle, id int) bool {
		return o.symptom.kind == silentAgent && !slices.Contains(o.agents, id)
	}},
	{name: "agent-of-vm-that-stayed", hidesHit: func(o *oracle, id int) bool {
		return o.symptom.kind == silentAgent && o.hasStayed(id)
	}},

	{name: "user-ends-pause", endsTrace: func(o *oracle, d deed) bool {
		return o.symptom.pauses() && (d.interrupts() || d.has("migrate")) && o.isPaused(d.node, d.ID)
	}},
	{name: "user-restarts-silent-agent", endsTrace: func(o *oracle, d deed) bool {
		return o.symptom.kind == silentAgent && d.interrupts() && o.isSilent(d.node, d.ID)
	}},

	{name: "user-restarts-guest", restarts: func(d deed) bool { return d.interrupts() && !slices.Contains(stops, d.text) }},
	{name: "user-stops-guest", leavesDown: func(d deed) bool {
		return slices.Contains(stops, d.text) && (!d.wasDown || !strings.HasPrefix(d.text, "guest-"))
	}},

	{name: "vm-started-on-only-upgraded-node", stopsRun: func(_ shape, d deed, out string) bool {
		cannotLeave := guestRemains.MatchString(out) || strings.Contains(out, "cannot leave its node")
		return d.has("start ") && cannotLeave && onNewerOut.MatchString(out)
	}},
	{name: "users-migration-leaves-lock", stopsRun: func(_ shape, d deed, out string) bool {
		return strings.Contains(d.output, "migration finished with problems") && strings.Contains(out, " unlock ")
	}},
	{name: "guest-powers-off-during-its-migration", stopsRun: func(_ shape, d deed, out string) bool {
		return d.has("guest-poweroff") && strings.Contains(out, "but is not running there")
	}},

	{name: "update-costs-the-quorum", needsAdvice: (*night).updateCostsQuorum},
	{name: "update-closes-gate-of-rollback", needsAdvice: (*night).updateClosesGate},
	{name: "paused-vm-cannot-be-shut-down", needsAdvice: func(n *night, out string) bool {
		return n.oracle.symptom.pauses() && restartsVM.MatchString(out)
	}},
	{name: "paused-vm-closes-its-gate", needsAdvice: func(n *night, out string) bool { return n.pausedMember(out) != 0 }},
	{name: "vm-has-started-on-newer-qemu", needsAdvice: func(n *night, out string) bool { return len(n.restartedOnNewerQEMU(out)) > 0 }},
	{name: "update-breaks-replication", keepsUpdate: func(n *night) bool {
		return slices.ContainsFunc(n.outputs, n.cannotSyncForRollback)
	}},
}

func (n *night) cannotSyncForRollback(out string) bool {
	return n.oracle.symptom.phase == "replication:sync" && failedRollbackSync.MatchString(out)
}

var failedRollbackSync = regexp.MustCompile(`(?s)(Rolling back |(Apply|Resume) rollback).*(because its replication job|service ct:\d+ not moved)`)

// rollbackStart reads pxrun's output, and counts the symptom's hits when the first rollback begins.
type rollbackStart struct {
	hits   func() int
	before atomic.Pointer[int]
}

var beginsRollback = regexp.MustCompile(`Rolling back |Apply rollback`)

func (r *rollbackStart) Write(p []byte) (int, error) {
	if beginsRollback.Match(p) {
		r.before.CompareAndSwap(nil, new(r.hits()))
	}
	return len(p), nil
}

// except uses the first exception that applies to a guest, or with 0 to the symptom. It reports whether there is one.
func (n *night) except(id int, applies func(*exception) bool) bool {
	i := slices.IndexFunc(exceptions, applies)
	if i >= 0 {
		n.use(exceptions[i], id)
	}
	return i >= 0
}

func (n *night) use(e *exception, id int) {
	subject := "the symptom"
	if id != 0 {
		subject = fmt.Sprint("guest ", id)
	}
	n.log("exception %s for %s", e.name, subject)
	if _, again := n.used.Swap(e, true); !again {
		e.nights.Add(1)
	}
	if n.strict {
		n.fail("the exception %s was needed for %s", e.name, subject)
	}
}

func printExceptions(w io.Writer, nights int64) {
	fmt.Fprintf(w, "Nights that used each exception, of %d drawn:\n", nights)
	for _, e := range exceptions {
		fmt.Fprintf(w, "%6d  %s\n", e.nights.Swap(0), e.name)
	}
}
