package storage

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
)

const listsReplicas = "__replicate_"

func noReplicas() canned.Fact {
	return canned.Says(listsReplicas, "946684800 +0000\n\n100.00 1.00\n{}\n")
}

func TestWhichDisksAJobTakes(t *testing.T) {
	with := func(line string) canned.Fact {
		const file = "/etc/pve/nodes/pve1/qemu-server/100.conf:"
		return canned.Read("drives", file+"scsi0: tank:vm-100-disk-0\n"+file+line+"\n")
	}
	const made = "replicate guest 100"
	canned.Table{
		"shared":           {Given: with("scsi1: ceph:vm-100-disk-0"), Plans: made},
		"of another guest": {Given: with("scsi1: isos:101/vm-101-disk-0.raw"), Plans: made},
		"unused":           {Given: with("unused0: isos:100/vm-100-disk-0.raw"), Refused: "isos of type dir"},
		"a device":         {Given: with("scsi1: /dev/sdb"), Refused: "scsi1 is the local path /dev/sdb"},
		"a bind mount":     {Given: with("mp0: /srv,mp=/srv,shared=1"), Refused: "mp0 is the local path /srv"},
		"left out":         {Given: with("mp0: /srv,mp=/srv,replicate=0"), Plans: made},
	}.Run(t, replication(), `guest = 100; target = "pve2"`, canned.Guest(100, "pve1"),
		canned.Read("storages", someStorages+"\nrbd: ceph\n\tpool vm\n"), canned.Says("what is in progress", ""), noReplicas())
}

func TestWhichJobATaskMeans(t *testing.T) {
	const first = "local: 100-0\n\ttarget pve2\n\tsource pve3\n"
	one := canned.Read("replication", first)
	stolen := canned.Read("replication", "local: 100-0\n\ttarget pve3\n\tsource pve1\n")
	kept := canned.All(canned.Off("pve2"), canned.Read("replication", first+"\tremove_job local\n"))
	other := canned.Declared(replication(), "other", `guest = 100; target = "pve2"`)
	const change, remove = `comment = "new"; target = `, `ensure = "absent"; target = `
	canned.Table{
		"either":                {Args: change + `"pve3"`, Refused: "set the argument \"number"},
		"the one that is left":  {Args: change + `"pve3"`, Given: other, Plans: "job 100-1"},
		"targets passed around": {Args: change + `"pve2"; number = 1`, Plans: "job 100-1"},
		"number taken":          {Args: change + `"pve1"; number = 0`, Given: one, Refused: "has another target"},
		"stolen":                {Args: change + `"pve1"`, Given: stolen, Plans: "of replication job 100-0"},
		"remove either":         {Args: remove + `"pve3"`, Refused: "set the argument \"number"},
		"remove what is left":   {Args: remove + `"pve3"`, Given: other, Plans: "job 100-1 and the replica"},
		"remove no more":        {Args: remove + `"pve3"`, Given: canned.All(one, other), Plans: canned.Nothing},
		"no guest":              {Args: remove + `"pve2"`, Given: canned.Gone(100), Refused: "--force"},
		"no target":             {Args: remove + `"pve2"`, Given: canned.Off("pve2"), Refused: "--keep"},
		"no target needed":      {Args: remove + `"pve2"`, Given: kept, Plans: "wait until"},
	}.Run(t, replication(), "guest = 100", canned.Guest(100, "pve3"), canned.Says("what is in progress", ""),
		canned.Read("replication", first+"\nlocal: 100-1\n\ttarget pve1\n\tsource pve3\n"))
}

func TestANewJobCountsWithEarlierTasks(t *testing.T) {
	const other = `guest = 100; target = "pve2"`
	removed := canned.All(canned.Read("replication", "local: 100-0\n\ttarget pve2\n"),
		canned.Earlier(replication(), other+`; ensure = "absent"`))
	canned.Table{
		"created": {Given: canned.Earlier(replication(), other), Plans: "job 100-1"},
		"removed": {Given: removed, Plans: "job 100-0"},
		"unread":  {Given: canned.Fails(listsReplicas, "no pools available"), Refused: "sole_replica:pve3:vm100"},
	}.Run(t, replication(), `guest = 100; target = "pve3"`, canned.Guest(100, "pve1"),
		canned.Read("drives", "/etc/pve/nodes/pve1/qemu-server/100.conf:scsi0: tank:vm-100-disk-0\n"),
		canned.Read("storages", "zfspool: tank\n\tpool tank\n"), canned.Says("what is in progress", ""), noReplicas())
}
