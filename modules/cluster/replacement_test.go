package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

var oldMachine, newMachine, thirdMachine = machineKey("A"), machineKey("B"), machineKey("C")

func machineKey(letter string) transport.HostKey {
	line := "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + strings.Repeat(letter, 43)
	return transport.HostKey{Line: line, Kind: "ssh-ed25519", Fingerprint: sshkey.Fingerprints([]string{line})[0]}
}

// recorded is the record of a replacement of the old pve2, with further fields.
func recorded(fields ...string) canned.Fact {
	begun := fmt.Sprintf(`"format":1,"old_keys":[%q]`, oldMachine.Fingerprint)
	return recordText("{" + strings.Join(append(fields, begun), ",") + "}")
}

func recordText(text string) canned.Fact {
	return canned.Says(`# read a file.*pxrun-replace-pve2`, text)
}

var (
	newIsAdmitted = fmt.Sprintf(`"removed":true,"admitted":true,"new_key":%q`, newMachine.Fingerprint)
	newIsNamed    = fmt.Sprintf("fingerprint = %q", newMachine.Fingerprint)
)

// replaceStep runs a table on one step of the replacement of pve2, which the controller with the boot ID "here" does.
func replaceStep(t *testing.T, step string, given canned.Fact, table canned.Table) {
	t.Helper()
	all := AllOn(func(string) ([]byte, error) { return []byte("here\n"), nil })
	m := all[slices.IndexFunc(all, func(m module.Module) bool { return m.Spec().Name == "replacement" })]
	usual := canned.All(
		canned.Read("hostkeys@pve2", oldMachine.Line),
		canned.Says(`# read a file of the cluster|zfs list`, ""),
		canned.Says(`pvesh get`, "[]"),
		canned.Exits(cephIsSetUp, 4, "", ""),
	)
	table.Run(t, m, fmt.Sprintf(`node = "pve2"; step = %q`, step), usual, given)
}

const cephIsSetUp = `present /etc/pve/ceph.conf \|\| exit 4`

func TestAReplacementIsRefused(t *testing.T) {
	cutOff := canned.All(canned.Off("pve2"), pve2Answers)
	finished := recorded(newIsAdmitted, `"finished_by":"r0"`)
	replaceStep(t, "check", nil, canned.Table{
		"not of a sound node": {Warns: canned.Nothing},
		"nor of a silent one": {Given: canned.Off("pve2"), Warns: "Check that it is powered off"},
		"no fingerprint":      {Args: `fingerprint = "abc"`, Invalid: "not a valid fingerprint"},
		"no cluster": {
			Given:   canned.All(canned.Missing("conf"), canned.Missing("localconf")),
			Refused: "no other node is a member",
		},
		"a node outside the limit": {Given: canned.Limit("pve2"), Refused: "--limit"},
		"a member that pxrun does not reach": {
			Given:  canned.Silent("pve3"),
			Broken: "pve3: no route",
		},
		"pxrun runs on it": {
			Given:   canned.Read("id@pve2", "hostname pve2\nboot_id here\n"),
			Refused: "pxrun runs on this node",
		},
		"pxrun cannot read it": {Given: canned.Silent("pve2"), Refused: "pxrun cannot read it"},
		"its address is another node's": {
			Given:   canned.Read("id@pve2", "hostname pve3\n"),
			Refused: `belongs to the machine "pve3"`,
		},
		"no quorum without this node": {Given: canned.Off("pve3"), Refused: "quorum without this node"},
		"no quorum at all": {
			Given:   canned.All(canned.Off("pve2"), canned.Off("pve3")),
			Refused: "no reachable member is quorate",
		},
		"the probe fails": {
			Given:  canned.All(canned.Off("pve2"), canned.Fails(`192.0.2.12 ping`, "no fork")),
			Broken: "check whether pve2 is powered off",
		},
		"it is only cut off": {Given: cutOff, Refused: "192.0.2.12 answers"},
		"it was removed by hand, and may run a guest": {
			Args:    "abandon = [300]",
			Given:   canned.All(cutOff, pve2IsOut, canned.Guest(300, "pve2", "name: web")),
			Refused: "192.0.2.12 answers",
		},
		"an unknown machine answers": {
			Given:   canned.All(cutOff, canned.Shows(newMachine)),
			Refused: "override: fingerprint =",
		},
		"not if that is named": {
			Args:  newIsNamed,
			Given: canned.All(cutOff, canned.Shows(newMachine)),
		},
		"it is replaced already": {Given: finished, Refused: "run r0 has already replaced this node"},
		"again, of another machine": {
			Args:    fmt.Sprintf("again = %q", thirdMachine.Fingerprint),
			Given:   finished,
			Refused: "replaced this node",
		},
		"not again, of this one": {
			Args:  fmt.Sprintf("again = %q", newMachine.Fingerprint),
			Given: finished,
		},
		"a record that cannot be read": {
			Given:  canned.Fails(`pxrun-replace`, "timeout"),
			Broken: "timeout",
		},
		"a damaged record":            {Given: recordText("{"), Broken: "is damaged"},
		"the record of a newer pxrun": {Given: recordText(`{"format":2}`), Broken: "has format 2"},
	})
}

func TestANodeIsCheckedAgainBeforeItIsPoweredOff(t *testing.T) {
	const off = "systemctl poweroff"
	replaceStep(t, "stop", canned.After(off, canned.Off("pve2")), canned.Table{
		"all is as planned": {Does: `"powered_off":true.*` + off},
		"another node has failed": {
			Then:  canned.Off("pve3"),
			Fails: "quorum without this node",
			Never: off,
		},
		"it has lost the cluster": {
			Then:  canned.Unseen("pve2"),
			Fails: "has changed since the plan",
			Never: off,
		},
		"a guest has come": {
			Then:  canned.Guest(300, "pve2", "name: web"),
			Fails: "guest 300 is now on the node",
			Never: off,
		},
		"a client of its storage has started": {
			Then: canned.All(
				canned.Says(`# locate the servers`, "server pve2 -\n"),
				canned.Read("storages", "nfs: tank\n\tserver pve2\n\texport /tank\n\tcontent images\n"),
				canned.Guest(300, "pve1", "scsi0: tank:300/vm-300-disk-0.raw,size=1G"),
				canned.Running(300),
			),
			Fails: "its clients are running",
			Never: off,
		},
		"Ceph cannot be asked": {Then: canned.Fails(cephIsSetUp, ""), Fails: "Ceph", Never: off},
		"the record cannot be written": {
			Given: canned.Fails(`powered_off`, "read-only"),
			Fails: "read-only",
			Never: off,
		},
		"it stays a member": {
			Given: canned.After(off, canned.Back("pve2")),
			Fails: "the other nodes still report the node as online",
		},
		"it goes on answering":       {Given: pve2Answers, Fails: "192.0.2.12 answers"},
		"the new machine has joined": {Given: recorded(newIsAdmitted), Plans: canned.Nothing},
		"another was joined by hand": {
			Given: canned.All(recorded(), canned.Read("hostkeys@pve2", newMachine.Line)),
			Plans: canned.Nothing,
		},
	})
}

func TestOnlyASilentOldMachineIsTakenOut(t *testing.T) {
	replaceStep(t, "remove", canned.All(canned.Off("pve2"), recorded(), pve2Leaves), canned.Table{
		"it is silent": {Does: `delnode pve2.*"removed":true`},
		"its replication stops first": {
			Given: canned.Says(`# read a file.*replication.cfg`, "local: 100-0\n\ttarget pve2\n"),
			Does:  `replication_jobs.*pvesr disable 100-0.*delnode`,
		},
		"it answers":                {Given: pve2Answers, Fails: "192.0.2.12 answers", Never: "delnode"},
		"no quorum":                 {Given: canned.Off("pve3"), Refused: "no reachable member is quorate"},
		"the member is the new one": {Given: recorded(newIsAdmitted), Plans: canned.Nothing},
	})
}

func TestARemovalNamesTheLastReplicas(t *testing.T) {
	job := func(source, target string) guest.Job { return guest.Job{Source: source, Target: target} }
	for name, c := range map[string]struct {
		on    string
		jobs  []guest.Job
		loses bool
	}{
		"no job":                 {on: "pve2"},
		"a job between others":   {on: "pve1", jobs: []guest.Job{job("pve1", "pve3")}},
		"a job to the node":      {on: "pve1", jobs: []guest.Job{job("pve1", "pve2")}, loses: true},
		"the drain reverses it":  {on: "pve2", jobs: []guest.Job{job("", "pve1")}, loses: true},
		"HA has just recovered":  {on: "pve1", jobs: []guest.Job{job("pve2", "pve1")}, loses: true},
		"a second job remains":   {on: "pve2", jobs: []guest.Job{job("pve2", "pve1"), job("pve2", "pve3")}},
		"the second is disabled": {on: "pve1", jobs: []guest.Job{job("pve1", "pve2"), {Target: "pve3", Disabled: true}}, loses: true},
	} {
		v := removal{args: nodeRemoveArgs{Node: "pve2"}, allGuests: []guest.Guest{{ID: 100, Kind: guest.VM, Node: c.on, Jobs: c.jobs}}}
		require.Equal(t, c.loses, strings.Contains(v.replicaLoss(), "vm 100"), name)
	}
}

func TestOnlyAConfirmedNewMachineIsAdmitted(t *testing.T) {
	const admits, soon = `"admitted":true`, `within = "1ns"`
	fresh := canned.All(
		pve2IsOut,
		recorded(`"removed":true`),
		canned.Shows(newMachine),
		canned.Missing("conf@pve2"),
		canned.Missing("localconf@pve2"),
	)
	named := soon + "; " + newIsNamed
	joined := canned.All(canned.Members("pve1", "pve2", "pve3"), recorded(newIsAdmitted))
	replaceStep(t, "await", fresh, canned.Table{
		"a person confirms it":  {Given: canned.Confirms, Does: "trust SHA256.*" + admits},
		"the argument names it": {Args: named, Does: admits},
		"a person rejects it":   {Fails: "is not confirmed", Never: canned.Anything},
		"the argument names another": {
			Args:  named,
			Given: canned.All(canned.Shows(thirdMachine), canned.Confirms),
			Fails: "resume with the right fingerprint",
			Never: canned.Anything,
		},
		"the old system": {
			Args:  soon,
			Given: canned.All(canned.Shows(oldMachine), canned.Confirms),
			Fails: "it is the old system",
			Never: canned.Anything,
		},
		"no machine": {
			Args:  soon,
			Given: canned.Shows(transport.HostKey{}),
			Fails: "no SSH server responds",
			Never: canned.Anything,
		},
		"no login": {Args: named, Given: canned.Silent("pve2"), Fails: "cannot log in", Never: admits},
		"no /etc/pve": {
			Args:  named,
			Given: canned.Missing("pmxcfs@pve2"),
			Fails: "not mounted",
			Never: admits,
		},
		"the key of a cluster": {
			Args:  named,
			Given: canned.Read("here@pve2", "/etc/corosync/authkey\n"),
			Fails: "but already has a cluster",
			Never: admits,
		},
		"another name": {
			Args:  named,
			Given: canned.Read("id@pve2", "hostname pve\n"),
			Fails: `name is "pve"`,
			Never: admits,
		},
		"the one that has joined is silent": {
			Given:   canned.All(joined, canned.Off("pve2"), canned.Shows(transport.HostKey{})),
			Refused: "a replacement machine has already joined",
		},
		"a third has its place": {
			Given:   canned.All(joined, canned.Shows(thirdMachine)),
			Refused: "a replacement machine has already joined",
		},
		"a third has its place by now": {
			Given: joined,
			Then:  canned.All(canned.Shows(thirdMachine), canned.Confirms),
			Fails: "a replacement machine has already joined",
			Never: canned.Anything,
		},
	})
}

func TestNoOlderMachineReturnsToService(t *testing.T) {
	older := canned.Read("packages@pve2", "pve-manager 9.0.3 installed\n")
	replaceStep(t, "restore", recorded(newIsAdmitted), canned.Table{
		"the same versions": {Plans: canned.Nothing},
		"no member":         {Given: canned.Off("pve2"), Refused: "does not join it"},
		"an older package":  {Given: older, Refused: "pve-manager 9.0.3 instead of 9.1.4"},
		"which is allowed": {
			Given: canned.All(older, recorded(newIsAdmitted, `"allow_older":["pve-manager"]`)),
		},
		"an older kernel": {
			Given:   canned.Read("kernel@pve2", "6.14.8-2-pve"),
			Refused: "kernel 6.14.8-2-pve instead of",
		},
		"a neighbour tries a later one": {Given: canned.Read("kernel@pve3", "7.0.1-1-pve")},
		"it stays in maintenance": {
			Given: canned.Says(`manager_status`, `{"node_request":{"pve2":{"maintenance":1}}}`),
			Fails: "has not processed the request yet",
		},
		"unknown versions": {
			Given:  canned.Read("packages@pve2", ""),
			Broken: "cannot read the package versions",
		},
	})
	joins := func(record canned.Fact) error {
		return checkReturning(t.Context(), canned.New(t, older, record).Target, "pve2", []string{"pve1"})
	}
	require.ErrorContains(t, joins(recorded(newIsAdmitted)), "pve-manager 9.0.3 instead of 9.1.4")
	require.NoError(t, joins(recordText("")))
}
