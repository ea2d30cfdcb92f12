package provision

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/held"
)

const strangerNetwork = "net0: virtio=BC:24:11:00:09:00,bridge=vmbr0"

// configIn is the config in the backups that match a pattern.
func configIn(volume string, lines ...string) canned.Fact {
	return canned.Says(`extractconfig.*`+volume+`\b`, strconv.Quote(strings.Join(lines, "\n")+"\n"))
}

// backupsOfDays are those of VM 200.
func backupsOfDays(days ...int) (entries []string) {
	for _, day := range days {
		entries = append(entries, backupEntry(200, day))
	}
	return entries
}

// atBranch is guest 900 of another cluster.
func atBranch(power func(int) canned.Fact, lines ...string) canned.Fact {
	return canned.Neighbour("branch", canned.Guest(900, "pve9", lines...), power(900))
}

var silentBranch = canned.All(canned.Neighbour("branch"), canned.Silent("pve9"))

func TestWhoseBackupItIs(t *testing.T) {
	stranger := configIn("200/1", "name: mail", strangerNetwork)
	shared := canned.All(stored("pbs", backupsOfDays(1, 2)...), stranger)
	reused := canned.All(stored("pbs", backupsOfDays(1, 50)...), stranger)
	namespace := canned.All(
		moreStorage("\npbs: other\n\tserver 192.0.2.22\n\tcontent backup"),
		stored("other", strings.Replace(backupEntry(200, 0), "pbs:", "other:", 1)),
	)
	canned.Table{
		"two guests on one storage": {
			Given:   shared,
			Refused: `different guests.*mail.*web.*vm/200/1" } or backups.*vm/200/2" }`,
		},
		"two guests in two namespaces": {
			Given:   canned.All(namespace, configIn("200/0", "name: web", strangerNetwork)),
			Refused: "different guests",
		},
		"one guest in two namespaces": {Given: namespace, Plans: "other:backup"},
		"one guest with a new name and interface": {
			Given: canned.All(shared,
				configIn("200/1", "name: mail", strangerNetwork, "smbios1: uuid=1"),
				configIn("200/2", "name: web", webNetwork, "smbios1: uuid=1")),
			Plans: "vm/200/1",
		},
		"a person decides": {Args: `backups = { 200 = "pbs:backup/vm/200/2" }`, Given: shared, Plans: "vm/200/2"},
		"the task decides": {Given: canned.All(shared, declaredWeb("")), Plans: "vm/200/2", Warns: "mail"},
		"the time decides": {Args: `restore_before = "2026-02-27 12:00"`, Given: shared, Plans: "vm/200/2"},
		"the other cluster decides": {
			Given: canned.All(shared, atBranch(canned.Running, strangerNetwork)),
			Plans: "vm/200/2",
		},
		"the other cluster's backups go on": {
			Given: canned.All(openRecovery(), stored("pbs", backupsOfDays(-2, -1, 0, 1)...),
				configIn("200/(-.|0)", strangerNetwork), atBranch(canned.Running, strangerNetwork)),
			Plans: "vm/200/1",
		},
		"an ID that was reused long ago": {Given: reused, Plans: "vm/200/1", Warns: "another guest that once had the ID"},
		"a task for its former guest":    {Given: canned.All(reused, declaredWeb("")), Refused: "different guests"},
		"only the former guest is verified": {
			Given: canned.All(stored("pbs", append(backupsOfDays(1, 2), backupEntry(200, 3, verified))...),
				configIn("200/3", strangerNetwork)),
			Plans: "vm/200/1",
		},
		"it has moved, under another ID": {
			Given: atBranch(canned.Stopped, webNetwork),
			Plans: canned.Nothing,
			Warns: "belong to vm 900 of cluster branch",
		},
		"it has moved, and still has a task": {
			Given:   canned.All(atBranch(canned.Running, webNetwork), declaredWeb("")),
			Refused: "belong to vm 900 of cluster branch",
		},
		"it has a cold copy": {
			Given: canned.All(atBranch(canned.Stopped, webNetwork), declaredWeb("")),
			Plans: "restore vm 200",
		},
		"the other cluster is silent": {Given: silentBranch, Plans: "restore vm 200", Warns: "cannot search cluster branch"},
		"a named backup is missing":   {Args: `backups = { 200 = "pbs:x" }`, Refused: "is not among the backups"},
		"a named backup is too late": {
			Args:    `backups = { 200 = "pbs:backup/vm/200/1" }; restore_before = "2026-01-01"`,
			Refused: "which is after",
		},
		"no valid guest": {Args: `backups = { web = "pbs:x" }`, Invalid: "invalid entry"},
	}.Run(t, recoveryModule(), `step = "restore"`, idle, backedUp)

	canned.Table{
		"restore_from, and it runs elsewhere": {
			Given:   atBranch(canned.Running, webNetwork),
			Refused: "branch, which is running",
		},
		"restore_from, and it is off": {Given: atBranch(canned.Stopped, webNetwork), Plans: "restore vm 200"},
	}.Run(t, vmModule(), restoreWeb, idle, backedUp)
}

func TestARetiredGuestDoesNotStartAtABoot(t *testing.T) {
	const retired, inUse = `\(protection recovery\)`, `\(onboot protection recovery start\)`
	of := func(days ...int) canned.Fact {
		return stored("pbs", append(backupsOfDays(days...), backupEntry(201, 1))...)
	}
	canned.Table{
		"it is recorded":             {Given: of(40), Does: `"retired":true`},
		"long ago":                   {Given: of(40), Does: retired},
		"also if none is started":    {Args: `start = "none"`, Given: of(40), Does: retired},
		"it has missed ten nights":   {Given: of(11, 12, 13), Does: retired},
		"it has missed one week":     {Given: of(11, 18, 25), Does: inUse},
		"it is chosen by its ID":     {Args: "guests = [200]", Given: of(40), Does: inUse},
		"it was in use at that time": {Args: `restore_before = "2026-02-01"`, Given: of(40), Does: inUse},
	}.Run(t, recoveryModule(), `step = "restore"; old_is_off = true`, idle, backedUp, archived(201, "name: db"),
		canned.After(creation, web(), canned.Guest(201, "pve1", "name: db")))
}

func withTerms(node, fields string) canned.Fact {
	return canned.Says("^"+node+`: cd /etc/pve/priv.*pxrun-terms`, `{"format":1,"serial":1,"terms":{`+fields+`}}`)
}

func TestWhichGuestsAreWithheld(t *testing.T) {
	const starts = "start vm 200"
	rival := func(network string) canned.Fact {
		return canned.Guest(300, "pve2", "#"+guest.Mark(300)+" It comes from b (onboot recovery start).",
			network, "ipconfig0: ip=192.0.2.200/24")
	}
	stays := func(given canned.Fact, why string) canned.Row {
		return canned.Row{Given: given, Plans: canned.Nothing, Warns: why}
	}
	early := withTerms("pve1", `"before":"2026-02-01"`)
	canned.Table{
		"from a later backup":         stays(early, "which is after 2026-02-01"),
		"from a backup that is gone":  stays(canned.All(early, stored("pbs")), "may be newer than"),
		"from an earlier backup":      {Given: withTerms("pve1", `"before":"2026-03-01"`), Plans: starts},
		"not from the named backup":   stays(withTerms("pve1", `"backups":{"200":"pbs:x"}`), "instead of pbs:x"),
		"no longer selected":          stays(withTerms("pve1", `"except":[200]`), "no longer selected"),
		"its original runs":           stays(atBranch(canned.Running, webNetwork), "a copy of vm 900"),
		"its original starts at boot": stays(atBranch(canned.Stopped, webNetwork, "onboot: 1"), "a copy of vm 900"),
		"it would only start at boot": stays(
			canned.All(restored("onboot recovery"), atBranch(canned.Running, webNetwork)), "a copy of vm 900"),
		"another guest runs there":      {Given: atBranch(canned.Running, strangerNetwork), Plans: starts},
		"the other cluster is silent":   stays(silentBranch, "cannot check whether the original is in cluster branch"),
		"the other cluster is lost too": stays(canned.Neighbour("branch"), "cannot check whether the original is in cluster branch"),
		"not if it has a task":          {Given: canned.All(silentBranch, declaredWeb("")), Plans: starts},
		"not if a person says so":       {Args: `unasked_clusters = ["branch"]`, Given: silentBranch, Plans: starts},
		"a guest has its address":       stays(canned.Guest(300, "pve2", webNetwork, "onboot: 1"), "300 already uses the address"),
		"not if that one never starts":  {Given: canned.Guest(300, "pve2", webNetwork), Plans: starts},
		"two come back with one address": {
			Given: rival(strangerNetwork),
			Plans: `^start vm 200[^\n]*$`,
			Warns: "vm 300.*already uses the address 192.0.2.200",
		},
		"one of them is left stopped": {
			Args:  "stay_stopped = [300]",
			Given: canned.All(rival(strangerNetwork), startsWhenAsked),
			Does:  "300/config",
			Never: "onboot",
		},
		"a boot would start it": {Args: `start = "none"`, Given: restored("onboot recovery"), Warns: "its node boots"},
		"not in two networks":   {Given: rival(strangerNetwork + ",tag=7"), Plans: starts + ".*start vm 300"},
	}.Run(t, recoveryModule(), `step = "start"`, idle, backedUp, restored("recovery start"))
}

func TestARecoveryKeepsItsTerms(t *testing.T) {
	const before = `restore_before = "2026-02-25"`
	early := withTerms("pve1", `"before":"2026-02-25"`)
	finished := canned.All(web("onboot: 1"), canned.Says(`cd /etc/pve/priv.*pxrun-recovery`, fmt.Sprintf(
		`{"format":1,"guests":[200],"sources":{"200":{"backup":"pbs:backup/vm/200/1","time":%d}}}`, canned.Now-86400)))
	canned.Table{
		"they are written first":    {Args: before, Does: `"before":"2026-02-25".*"sources":.*vm/200/5.*` + creation},
		"the time":                  {Given: early, Plans: "vm/200/5", Warns: "uses saved settings from"},
		"the time is lifted":        {Args: `forget = ["before"]`, Given: early, Plans: "change the settings.*vm/200/1"},
		"no such term":              {Args: `forget = ["noon"]`, Invalid: "not a saved setting"},
		"a later restore has begun": {Given: canned.All(early, stub, restoreBegun), Plans: "vm/200/5"},
		"the old nodes": {
			Args:    `old_nodes = ["192.0.2.3"]`,
			Given:   canned.All(withTerms("pve1", `"old_nodes":["192.0.2.2"]`), canned.Alive("192.0.2.2")),
			Refused: "192.0.2.2 answers",
		},
		"the choice": {
			Given: withTerms("pve1", `"pools":["shop"]`),
			Plans: canned.Nothing,
			Warns: `excludes 200.*forget='\["pools"\]'`,
		},
		"one more is left out": {Args: "except = [300]", Given: withTerms("pve1", `"except":[200]`), Never: creation},
		"it is chosen again":   {Args: "guests = [200]", Given: withTerms("pve1", `"except":[200]`), Does: creation},
		"only its exception is lifted": {
			Args:  `forget = ["200"]`,
			Given: withTerms("pve1", `"except":[200,300]`),
			Plans: `to except=\[300\].*restore vm 200`,
		},
		"a finished guest no longer fits": {
			Args:  before,
			Given: finished,
			Warns: "which is after 2026-02-25",
			Does:  `200/config.*\(onboot recovery\).*--onboot.0`,
		},
		"nor does HA start it": {
			Args:  before,
			Given: canned.All(finished, underHA),
			Does:  "vm:200 --state ignored",
		},
		"a living cluster":                    {Args: before, Given: web(), Refused: `so they are not restored from.*vm 200 \(web\)`},
		"a plan from before there were terms": {Args: before, Given: approvedRestore("", ""), Never: "pxrun-terms"},
		"those of a newer pxrun": {
			Given:  canned.Says(`pxrun-terms`, `{"format":2,"serial":1}`),
			Broken: "has format 2",
		},
		"they cannot be read": {Given: canned.Fails(`pxrun-terms`, "I/O error"), Broken: "I/O error"},
	}.Run(t, recoveryModule(), `step = "restore"; old_is_off = true`, idle, backedUp,
		stored("pbs", backupsOfDays(1, 5)...), canned.After(creation, web()))

	foundLost := func(c *canned.Cluster) { module.Note(c.Target, mayRestore) }
	fresh := canned.Members("pve1")
	canned.Table{
		"before the cluster exists": {Args: before, Given: fresh, Does: "pve1: record_tmp.*pve2: record_tmp.*pve3: record_tmp"},
		"only one node has them": {
			Given: canned.All(fresh, withTerms("pve3", `"before":"2026-02-25"`)),
			Does:  `pve1: record_tmp.*"before"`,
		},
		"there are none":     {Given: fresh, Plans: canned.Nothing},
		"nothing is lost":    {Args: before, Plans: canned.Nothing},
		"a guest is lost":    {Args: before, Given: foundLost, Does: `pve1: record_tmp.*"before"`, Never: "pve2: record_tmp"},
		"a recovery is open": {Args: before, Given: finished, Does: `"before"`},
		"they change":        {Args: "except = [200]", Given: early, Does: `"before".*"except"`},
	}.Run(t, recoveryModule(), `step = "terms"`, idle)

	canned.Table{
		"they end with the recovery":     {Given: openRecovery(), Does: "rm -f " + termsFile},
		"not while a guest does not fit": {Given: finished, Refused: "which is after 2026-02-25"},
		"or without one":                 {Does: "rm -f " + termsFile},
	}.Run(t, recoveryModule(), `step = "complete"`, idle, web(), early)
}

func TestNoTaskStartsWhatARecoveryLeftStopped(t *testing.T) {
	canned.Table{
		"while it is open": {Given: inProgress(held.RecoveryFile, `{"guests":[200]}`), Plans: canned.Nothing},
		"after its end":    {Plans: "start vm 200"},
	}.Run(t, vmModule(), `id = 200; state = "running"`, idle, web())
}
