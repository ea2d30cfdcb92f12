package cluster

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
)

// everyKindOfStorage has one storage for each answer to whether it outlives pve2.
var everyKindOfStorage = canned.Read("storages", strings.Join([]string{
	"lvmthin: thin\n\tvgname pve\n\tthinpool data",
	"zfspool: tank\n\tpool tank",
	"dir: claimed\n\tpath /mnt\n\tshared 1",
	"nfs: nas\n\tserver 192.0.2.120",
	"nfs: alike\n\tserver pve20",
	"nfs: disabled\n\tserver 192.0.2.120\n\tdisable",
	"nfs: restricted\n\tserver 192.0.2.120\n\tnodes pve2",
	"nfs: byaddress\n\tserver 192.0.2.12",
	"nfs: byname\n\tserver pve2.example.test",
	"iscsi: byportal\n\tportal 192.0.2.12:3260",
	"",
}, "\n\tcontent images\n\n"))

// guestWith is VM 300 on pve2, with a disk on a storage.
func guestWith(storage string, lines ...string) canned.Fact {
	return canned.Guest(300, "pve2", append(lines, "scsi0: "+storage+":vm-300-disk-0,size=1G")...)
}

// seesDisk lets a node list that disk.
func seesDisk(node, storage string) canned.Fact {
	return canned.Says(node+"/storage/"+storage+"/content",
		`[{"volid":"`+storage+`:vm-300-disk-0","content":"images"}]`)
}

var (
	guestUnderHA = canned.Read("ha_resources", "vm: 300\n\tstate stopped\n\tgroup home\n")
	guestTied    = canned.Read("ha_rules", "node-affinity: home\n\tnodes pve2\n\tresources vm:300\n\tstrict 1\n")
)

func TestAGuestOfADeadNodeGoesOnlyToItsDisks(t *testing.T) {
	const lost, moved = "no other node has the guest's scsi0", "move the config of vm 300 to "
	job := canned.All(guestWith("tank"), canned.Read("replication", "local: 300-0\n\ttarget pve3\n"))
	replica := canned.Says(`(?s)^pve3: .*zfs list`, "1772323260 +0000\n\n9000.00 1.00\n\ntank/vm-300-disk-0@__replicate_300-0_1772323200__\n")
	byPath := canned.All(
		canned.Guest(300, "pve2", "scsi0: /dev/sdb,shared=1"),
		canned.Fails(`test -e /dev/sdb`, ""),
	)
	replaceStep(t, "stop", canned.All(everyKindOfStorage, canned.Off("pve2")), canned.Table{
		"a shared storage": {
			Given: guestWith("nas"),
			Plans: moved + "pve1",
			Does:  "nodes/pve1/qemu-server/300.conf",
		},
		"a server with a similar name": {Given: guestWith("alike"), Plans: moved},
		"one that the node serves": {
			Given:   guestWith("byaddress"),
			Refused: lost,
			Warns:   "the node is the server of storage byaddress",
		},
		"served by its name":     {Given: guestWith("byname"), Refused: lost},
		"served as a portal":     {Given: guestWith("byportal"), Refused: lost},
		"a disabled one":         {Given: guestWith("disabled"), Refused: lost},
		"one for that node only": {Given: guestWith("restricted"), Refused: lost},
		"an unknown one":         {Given: guestWith("gone"), Refused: lost},
		"a local one":            {Given: guestWith("thin"), Refused: lost + `.*abandon = \[300\]`},
		"which is given up": {
			Args:  "abandon = [300]",
			Given: guestWith("thin"),
			Does:  "abandoned-vm-300.conf",
		},
		"but not under HA": {
			Args:    "abandon = [300]",
			Given:   canned.All(guestWith("thin"), guestUnderHA),
			Refused: lost + ".*ha-manager remove vm:300",
		},
		"only said to be shared": {Given: guestWith("claimed"), Refused: lost},
		"and seen by a node": {
			Given: canned.All(guestWith("claimed"), seesDisk("pve3", "claimed")),
			Plans: moved + "pve3",
		},
		"a path that no node has": {Given: byPath, Refused: lost},
		"a path that one has": {
			Given: canned.All(byPath, canned.Says(`pve3: test -e`, "")),
			Plans: moved + "pve3",
		},
		"a job that has never run": {
			Given:   canned.All(job, guestUnderHA),
			Refused: lost + ".*bring the node back",
		},
		"a replica is for a person to take": {
			Given:   canned.All(job, replica),
			Refused: "to continue with its replica on pve3 from 2026-03-01",
		},
		"or for HA": {
			Given: canned.All(job, replica, guestUnderHA),
			Plans: "until HA has recovered",
			Warns: "has its replica on pve3",
		},
		"HA does not recover it": {
			Given: canned.All(guestWith("nas"), guestUnderHA),
			Fails: "vm 300 is still on the node",
		},
		"a strict rule": {
			Given:   canned.All(guestWith("nas"), guestUnderHA, guestTied),
			Refused: "HA rule home does not allow any other node",
		},
		"a restricted group": {
			Given: canned.All(
				guestWith("nas"),
				guestUnderHA,
				canned.Read("ha_groups", "group: home\n\tnodes pve2\n\trestricted 1\n"),
			),
			Refused: "HA group home does not allow any other node",
		},
		"the node is back after the plan": {
			Given: guestWith("nas"),
			Then:  canned.Back("pve2"),
			Fails: "pve2 is online again",
			Never: "300.conf",
		},
		"it has left without its disk": {
			Given: canned.Guest(300, "pve1", "scsi0: thin:vm-300-disk-0"),
			Warns: "the only copy of thin:vm-300-disk-0",
		},
		"HA has failed to start it elsewhere": {
			Given: canned.All(
				canned.Guest(300, "pve1", "scsi0: thin:vm-300-disk-0"),
				seesDisk("pve1", "thin"),
				guestUnderHA,
				canned.Read("ha_manager", `{"service_status":{"vm:300":{"node":"pve1","state":"error"}}}`),
			),
			Warns: "the only copy of thin:vm-300-disk-0",
		},
	})
}

func TestALivingNodeKeepsNothingThatAGuestNeeds(t *testing.T) {
	const migrated = "migrate vm 300, which is stopped, to "
	managed := canned.All(guestUnderHA, canned.Read("ha_manager",
		`{"node_status":{"pve1":"online","pve3":"online"},`+
			`"service_status":{"vm:300":{"node":"pve2","state":"stopped"}}}`))
	claimed := canned.All(guestWith("claimed"), seesDisk("pve2", "claimed"))
	apart := canned.All(
		canned.Guest(301, "pve1", "name: db"),
		canned.Read("ha_rules", "resource-affinity: apart\n\taffinity negative\n\tresources vm:300,vm:301\n"),
	)
	replaceStep(t, "stop", canned.All(everyKindOfStorage, guestWith("nas")), canned.Table{
		"a stopped guest":         {Plans: migrated + "pve1"},
		"one that does not leave": {Fails: "vm 300 is still on the node", Never: "poweroff"},
		"one whose migration fails": {
			Given: canned.Fails(`qm migrate`, "no space"),
			Fails: "no space",
			Never: "poweroff",
		},
		"a running one": {Given: canned.Running(300), Refused: "vm 300 still runs on the node"},
		"a running one that is given up": {
			Args:    "abandon = [300]",
			Given:   canned.Running(300),
			Refused: "still runs on the node",
		},
		"one that runs elsewhere from its storage": {
			Given:   canned.All(canned.Guest(300, "pve1", "scsi0: byname:vm-300-disk-0"), canned.Running(300)),
			Refused: "which this node serves",
		},
		"a disk that is only said to be shared": {
			Given:   claimed,
			Refused: "claimed is marked as shared, but no other node has",
		},
		"one that is": {Given: canned.All(claimed, seesDisk("pve1", "claimed")), Plans: migrated},
		"a local disk under HA": {
			Given:   canned.All(guestWith("thin"), managed),
			Refused: "policy = \"auto\"",
		},
		"which may be copied": {
			Args:  "with_local_disks = true",
			Given: canned.All(guestWith("thin"), managed),
			Plans: migrated,
		},
		"a device": {Given: guestWith("nas", "usb0: host=1-1"), Refused: "remove the devices"},
		"a strict rule": {
			Given:   canned.All(guestUnderHA, guestTied),
			Refused: "HA rule home does not allow any other node",
		},
		"a rule that keeps guests apart": {
			Given: canned.All(managed, apart),
			Plans: migrated + "pve3",
		},
		"a volume without a guest": {
			Given: seesDisk("pve2", "thin"),
			Warns: "only copy: thin:vm-300-disk-0",
		},
		"a storage that cannot be listed": {
			Given: canned.Fails(`thin/content`, "timeout"),
			Warns: "only copy of data on storage thin",
		},
	})
}
