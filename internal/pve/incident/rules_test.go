package incident

import (
	"errors"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/stretchr/testify/require"
)

func logs(at int, lines ...string) func(*world) {
	return func(w *world) {
		for _, line := range lines {
			w.pve1.kernel(at, line)
		}
	}
}

func inOrder(steps ...func(*world)) func(*world) {
	return func(w *world) {
		for _, step := range steps {
			step(w)
		}
	}
}

func twice(lines ...string) func(*world) { return inOrder(logs(-9000, lines...), logs(-900, lines...)) }

func runs(at int, what, result string) func(*world) {
	return func(w *world) { w.pve1.task(at, what, result) }
}

func unitFails(at int, unit, result string) func(*world) {
	return func(w *world) { w.pve1.fails(at, unit, result) }
}

func works(name string) func(*world) {
	return func(w *world) { w.pve1.tried = tried{baseline: true, results: map[string]function.Result{name: {}}} }
}

func doesNotWork(name string) func(*world) {
	return func(w *world) {
		w.pve1.tried = tried{results: map[string]function.Result{name: {Failure: "no answer"}}}
	}
}

// reboots lets pve1 boot at second 160.
func reboots(w *world)   { w.pve1.rebootByPxrun(100) }
func shutsDown(w *world) { w.pve1.shutdown(90) }
func vmDies(w *world)    { w.pve1.cleanup(99, 100) }
func pve2Off(w *world)   { w.pve2.Err = errors.New("no route") }

func vmEndsWith(arguments string) func(*world) {
	return func(w *world) { w.pve1.vmEnds(99, 100, arguments) }
}

const (
	rrdSegfault = "rrdcached[912345]: segfault at 8 ip 7f sp 7f error 4 in librrd.so.8.2.1"
	nullPointer = "BUG: kernel NULL pointer dereference, address: 0000000000000008"
)

// examples have, for each rule, an event that only this rule dismisses.
var examples = map[string]story{
	"recovered":         {after: func(w *world) { w.run.Doubts = []Incident{{Kind: Unread, Node: "pve2", Seen: true}} }},
	"planned-reboot":    {after: inOrder(reboots, runs(101, "qmshutdown:100", "OK"))},
	"empty-node-reboot": {after: inOrder(shutsDown, func(w *world) { w.pve1.boot(160) })},
	"offline-before":    {before: pve2Off, after: pve2Off},
	"expected-outage":   {after: inOrder(pve2Off, func(w *world) { w.run.Out = []string{"pve2"} })},
	"other-node-down": {after: func(w *world) {
		w.run.Out = []string{"pve3"}
		w.degraded("links", "pve3")
	}},
	"node-shutdown": {after: inOrder(shutsDown, unitFails(99, "lxcfs.service", "signal"))},

	"retry-at-boot":     {after: inOrder(reboots, unitFails(170, "corosync.service", "exit-code"))},
	"qdevice-restart":   {after: unitFails(99, "corosync-qdevice.service", "exit-code")},
	"no-process-died":   {after: unitFails(99, "pveproxy.service", "timeout")},
	"container-process": {after: logs(99, rrdSegfault)},

	"removable-media": {after: logs(99, readError("sr0"))},
	"guest-volume":    {after: logs(99, readError("nbd0"))},
	"volume-scan":     {after: logs(99, "Buffer I/O error on dev dm-31, logical block 0, async page read")},
	"passthrough": {
		before: devices("../../../../devices/pci0000:00/0000:00:1c.0/0000:03:00.0"),
		after:  inOrder(runs(98, "qmstart:100", "OK"), logs(99, "ata7.00: disable device")),
	},
	"guest-device": {
		before: devices("../../../../devices/pci0000:00/0000:00:1c.0/0000:03:00.0"),
		after:  inOrder(runs(98, "qmstart:100", "OK"), logs(99, dmaFault("03:00.0", "0x0"))),
	},
	"unsupported-request": {after: logs(99, "critical target error, dev sda, sector 8 op 0x3:(DISCARD) flags 0x0")},
	"corrected-error":     {after: logs(99, "nvme 0000:01:00.0: PCIe Bus Error: severity=Correctable, type=Physical Layer, (Receiver ID)")},
	"empty-port":          {after: inOrder(reboots, logs(163, "ata5: SATA link down (SStatus 0 SControl 300)"))},
	"driver-start":        {after: inOrder(reboots, logs(163, "mpt3sas_cm0: sending diag reset !!"))},
	"blocked-program":     {after: logs(99, "INFO: task zstd:4711 blocked for more than 122 seconds.")},
	"every-boot":          {before: loggedAtLastBoot(readError("sda")), after: inOrder(reboots, logs(163, readError("sda")))},

	"requested-stop":     {after: inOrder(runs(95, "qmstop:100", "OK"), vmDies)},
	"stopped-by-backup":  {after: inOrder(runs(95, "vzdump:", ""), func(w *world) { w.pve1.cleanup(99, 300) })},
	"vm-poweroff":        {after: vmEndsWith(afterPoweroff)},
	"vm-terminated":      {after: vmEndsWith(afterSignal)},
	"vm-end-unknown":     {after: vmEndsWith(notRecorded)},
	"container-poweroff": {after: func(w *world) { w.pve1.lives(100, 60) }},
	"container-reboot": {after: func(w *world) {
		w.pve1.lives(100, 4)
		w.pve1.container(105, unitStarted)
	}},
	"agent-busy":   {after: inOrder((*world).moveWeb, func(w *world) { w.report.GuestList[1].Lock = "backup" })},
	"vm-untouched": {after: func(w *world) { w.pve2.text["i_agents"] = "" }},

	"not-attempted":  {after: runs(99, "qmstart:100", "VM 100 already running")},
	"older-qemu":     {after: inOrder(runs(98, "qmigrate:100", "aborted"), runs(99, "qmstart:100", "QEMU is too old to run machine type"))},
	"invalid-guest":  {after: runs(99, "qmstart:300", "MAX 4 vcpus allowed per VM")},
	"invalid-backup": {after: runs(99, "vzdump:999", jobErrors)},
	"guest-locked":   {after: inOrder(runs(97, "qmigrate:101", "OK"), runs(99, "vzdump:101", jobErrors))},
	"cut-by-reboot":  {after: inOrder(reboots, func(w *world) { w.pve1.task(w.pve1.booted-2, "vzdump:", "unexpected status") })},
	"before-quorum":  {after: inOrder(reboots, func(w *world) { w.pve1.backupFails(170, 100, "no quorum") })},
	"server-stopped": {after: inOrder(runs(90, "qmshutdown:300", "OK"), cannotActivate(99, "nas"))},
	"not-upgraded":   {after: func(w *world) { w.pve2.backupFails(99, 101, "got timeout") }},

	"failed-before":   {after: doesNotWork("qm")},
	"service-stopped": {before: works("api"), after: inOrder(doesNotWork("api"), func(w *world) { w.run.Upgrading = false })},
	"storage-off":     {before: works("storage:nas"), after: doesNotWork("storage:nas")},
	"hanging-share": {before: works("statistics"), after: inOrder(doesNotWork("statistics"), func(w *world) {
		w.report.Findings = []pve.Finding{{Node: "pve1", Check: "shares"}}
	})},

	"replication-outage": {after: inOrder(reboots, func(w *world) { w.pve2.replicationFails(130, "pve1", "exit code 255") })},
	"old-cause":          {before: nasIsDead, after: cannotActivate(99, "nas")},
	"accepted-cause":     {after: inOrder(accepts("storage:nas"), cannotActivate(99, "nas"))},
	"succeeded-later":    {after: inOrder(cannotActivate(99, "nas"), backsUp(900, toNAS, 100, ""))},
	"old-fault":          {before: twice(nullPointer), after: logs(99, nullPointer)},
	"rolled-back-update": {after: inOrder(logs(30, nullPointer), func(w *world) { w.run.OfUpdate = func(Incident) bool { return true } })},
	"abandoned-update":   {after: inOrder(vmDies, func(w *world) { w.run.Abandoned = true })},
}

func TestEachRuleIsNeeded(t *testing.T) {
	require.ElementsMatch(t, slices.Collect(maps.Keys(examples)), lists.Map(rules, func(r rule) string { return r.name }))
	for name, example := range examples {
		t.Run(name, func(t *testing.T) {
			s, err := play(example.before, example.after)
			require.NoError(t, err)
			found, dismissed := s.judge(rules)
			require.Empty(t, found)
			require.Contains(t, lists.Map(dismissed, func(d Dismissed) string { return d.Rule }), name)

			found, _ = s.judge(lists.Filter(rules, func(r rule) bool { return r.name != name }))
			require.Len(t, found, 1, "without the rule")
		})
	}
}

func TestTheManualListsTheRulesInOrder(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/upgrade-failure-rules.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n### Rules\n")
	section, _, _ = strings.Cut(section, "\n#")
	rows := lists.Map(rules, func(r rule) string {
		kinds := lists.Map(r.kinds, func(k Kind) string { return string(k) })
		if len(kinds) == 0 {
			kinds = []string{"all"}
		}
		return "| `" + r.name + "` | " + strings.Join(kinds, ", ") + " |"
	})
	require.Equal(t, rows, regexp.MustCompile("(?m)^\\| `[^|]*\\|[^|]*\\|").FindAllString(section, -1))
}

func TestEachDismissedEventIsLoggedOnce(t *testing.T) {
	w := newWorld()
	mark := w.read(0).Baseline()
	var logged Logged
	check := func(at int) (lines []string) {
		_, dismissed := Examine(mark, w.read(at), w.run)
		logged, lines = logged.Add(dismissed)
		return lines
	}
	inOrder(reboots, logs(200, readError("sr0")), logs(300, readError("sr0")), examples["vm-untouched"].after)(w)
	lines := check(400)
	require.Len(t, lines, 3)
	require.Contains(t, lines[1], "dismissed by rule removable-media: pve1: an I/O request failed: "+readError("sr0")+"; 2 times (")

	w.pve1.booted++ // the uptime is not read at the same moment as the clock
	require.Empty(t, check(500))

	logs(550, readError("sr0"))(w)
	lines = check(600)
	require.Len(t, lines, 1)
	require.NotContains(t, lines[0], "times")
}

func TestASegfaultBelongsToTheNodeUnlessAContainerExplainsIt(t *testing.T) {
	const crash = "daemon:pve1:rrdcached"
	tell(t, []story{
		{name: "the unit fails", want: crash, after: inOrder(logs(99, rrdSegfault), unitFails(100, "rrdcached.service", "signal"))},
		{name: "no containers", want: "daemon:pve2:rrdcached", after: func(w *world) { w.pve2.kernel(99, rrdSegfault) }},
		{name: "the container has left", after: inOrder(logs(99, rrdSegfault), func(w *world) { w.pve1.text["i_running"] = "" })},
		{name: "a container's crashes excuse nothing", want: crash, before: twice(rrdSegfault), after: unitFails(99, "rrdcached.service", "signal")},
	})
}
