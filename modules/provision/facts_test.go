package provision

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/testkit/canned"
)

const storageConfig = `dir: local
	path /var/lib/vz
	content iso,vztmpl,snippets,import

lvmthin: thin
	vgname pve
	thinpool data
	content images,rootdir

lvm: thick
	vgname big
	content images,rootdir

rbd: ceph
	content images,rootdir

pbs: pbs
	server 192.0.2.22
	content backup
	prune-backups keep-last=1
`

// idle is a cluster with empty storages of 100 GiB, on which nothing goes on.
var idle = canned.All(
	canned.Read("storages", storageConfig),
	canned.Says(`pvesh get`, "[]"),
	canned.Says(`storage/\w+/status`, `{"total":107374182400,"avail":107374182400}`),
	canned.Says(`read what is in progress|cd /etc/pve/priv|bridge fdb|pxrun-shutdown|vm_commandline`, ""),
)

// moreStorage continues storage.cfg, which ends within the section of pbs.
func moreStorage(text string) canned.Fact { return canned.Read("storages", storageConfig+text+"\n") }

// web is VM 200 on pve1.
func web(lines ...string) canned.Fact {
	return canned.Guest(200, "pve1", append(lines, "name: web")...)
}

// unfinished is the line of its config that marks it as pxrun's.
var unfinished = "#" + guest.Mark(200)

// startsWhenAsked lets it run after the call of a start.
var startsWhenAsked = canned.After(`200/status/start`, canned.Running(200))

var underHA = canned.Read("ha_resources", "vm: 200\n\tstate started\n")

// working is a task about it that does not end.
var working = canned.Says(`tasks.*source.active`, `[{"id":"200","type":"qmcreate"}]`)

// stored are the entries of a storage.
func stored(storage string, entries ...string) canned.Fact {
	return canned.Says("storage/"+storage+"/content", "["+strings.Join(entries, ",")+"]")
}

func diskEntry(id int, volume string) string {
	return fmt.Sprintf(`{"volid":%q,"vmid":%d,"content":"images","size":1073741824}`, volume, id)
}

// backupEntry is the backup pbs:backup/vm/ID/DAYS, with further fields.
func backupEntry(id, daysAgo int, fields ...string) string {
	usual := fmt.Sprintf(`"volid":"pbs:backup/vm/%d/%d","vmid":%[1]d,"content":"backup","size":4096,"ctime":%[3]d`,
		id, daysAgo, canned.Now-daysAgo*86400)
	return "{" + strings.Join(append([]string{usual}, fields...), ",") + "}"
}

// archived is the config in a guest's backups.
func archived(id int, lines ...string) canned.Fact {
	return canned.Says(fmt.Sprintf(`extractconfig.*/%d/`, id), strconv.Quote(strings.Join(lines, "\n")+"\n"))
}

// archivedDisk is a disk whose data is in a backup.
func archivedDisk(storage, size string) string {
	return fmt.Sprintf("scsi0: %s:vm-200-disk-0,size=%s\n#qmdump#map:scsi0:drive-scsi0:%[1]s:raw:", storage, size)
}

const webNetwork = "net0: virtio=BC:24:11:00:02:00,bridge=vmbr0\nipconfig0: ip=192.0.2.200/24"

// backedUp gives VM 200 a backup of yesterday.
var backedUp = canned.All(
	stored("pbs", backupEntry(200, 1)),
	archived(200, "name: web", "onboot: 1", "protection: 1", webNetwork, archivedDisk("thin", "1G")),
)

// restored is VM 200 as a restore leaves it, with the words of its mark.
func restored(words string, lines ...string) canned.Fact {
	return web(append(lines, unfinished+" It comes from pbs:backup/vm/200/1 ("+words+").", webNetwork)...)
}

// stub is VM 200 while it is restored, and restoreBegun the note of that.
var (
	stub         = canned.Guest(200, "pve1", "lock: create")
	restoreBegun = canned.Says(`cd /etc/pve/priv.*pxrun-restore-`,
		`{"guest":200,"node":"pve1","backup":"pbs:backup/vm/200/1"}`)
)

// creation matches the call that creates or restores a VM.
const creation = `pvesh create /nodes/pve./qemu `

// inProgress is the record of a procedure on pve1.
func inProgress(file, content string) canned.Fact {
	return canned.Says(`^pve1: # read what is in progress`, "\x00"+file+"\n"+content)
}

// downloadToThin fetches a CD to a storage that holds no files.
const downloadToThin = `cdrom "ide2" {
	image = "https://example.test/a.iso"
	checksum = "none"
	image_storage = "thin"
}`
