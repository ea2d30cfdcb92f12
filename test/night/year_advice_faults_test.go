package night_test

import (
	"fmt"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

// storyPackage is updated in every story, together with the kernel.
const storyPackage = "pve-manager"

// storyFault is what goes wrong in a story.
type storyFault struct {
	name string
	// subject shapes a further guest, and server adds a host. Both exist before pxrun init runs.
	subject func(*resident)
	server  func(*lab.Formed) lab.HostSpec
	// inject runs just before the upgrade.
	inject func(*story)
	// symptom is the text by which the admin recognises a fault that can be repaired.
	symptom string
	// badUpdate says that the fault comes with the update. release says that the admin gives up after a second failure.
	badUpdate, release bool
	// leastHarm, if set, limits the subject's downtime, whatever the plan announces.
	leastHarm time.Duration
}

var storyFaults = []storyFault{
	badUpdate("broken pct", asContainer(1), lab.Fault{Match: `^(/usr/sbin/)?pct `, Value: "Compilation failed in require"}),
	badUpdate("broken qm", asPlainVM, lab.Fault{Match: `^(/usr/sbin/)?qm `, Value: "Compilation failed in require"}),
	badUpdate("containers cannot start", asContainer(1), lab.Fault{Phase: "guest:start:ct", Value: "startup for container failed"}),
	badUpdate("VMs cannot start", asPlainVM, lab.Fault{Phase: "guest:start:vm", Value: "QEMU exited with code 1"}),
	{name: "ISO in the drive", subject: withOption("ide2", "local:iso/setup.iso,media=cdrom"), leastHarm: time.Second},
	{name: "deleted ISO", subject: withOption("ide2", "local:iso/deleted.iso,media=cdrom"), leastHarm: time.Second},
	{name: "large local container", subject: asContainer(100), leastHarm: 8 * time.Minute},
	{name: "missing NIC driver", subject: asPlainVM, inject: breakDriver},
	{name: "second failure", subject: withOption("usb0", "host=1a86:7523"), inject: breakReboot, symptom: rebootError, release: true},
	{name: "dead backup server", subject: asPlainVM, server: addBackupServer, inject: stopBackupServer},
}

func asPlainVM(*resident) {}

func asContainer(gib int) func(*resident) {
	return func(r *resident) {
		r.Type = "lxc"
		r.Options = nil
		r.Disks[0].SizeGiB = gib
	}
}

func withOption(key, value string) func(*resident) {
	return func(r *resident) { r.Options[key] = value }
}

// badUpdate lets a program fail on each node that has the update.
func badUpdate(name string, subject func(*resident), f lab.Fault) storyFault {
	f.Kind = "fail"
	f.Package = storyPackage
	f.Every = true
	inject := func(s *story) {
		s.night.fault(f)
		if s.has("automatic rollback", 30) {
			const defaults = "defaults \"rolling_upgrade\" {\n"
			s.replaceInSite(defaults, defaults+"on_node_failure = \"rollback\"\n")
		}
	}
	return storyFault{name: name, subject: subject, symptom: f.Value, badUpdate: true, inject: inject}
}

// breakDriver either leaves the new kernel without headers, or lets the driver's build fail during the upgrade.
func breakDriver(s *story) {
	if s.has("no kernel headers", 50) {
		s.night.fault(lab.Fault{Kind: "dkms-no-headers", Target: s.node})
		return
	}
	s.night.fault(lab.Fault{Kind: "dkms-broken", Target: s.node})
	headers := machine.Package{Name: "proxmox-default-headers", Version: "1.1.0", Repo: "pve", Origin: "Proxmox:stable"}
	require.NoError(s.t, s.lab.Machine(s.node).Install(s.t.Context(), headers))
	s.fault.symptom = "bad return status for module build"
}

const rebootError = "Failed to start transient unit"

func breakReboot(s *story) {
	s.night.fault(lab.Fault{Kind: "fail", Target: s.node, Match: "systemd-run.*reboot|systemctl reboot", Every: true, Value: rebootError})
}

func addBackupServer(f *lab.Formed) lab.HostSpec {
	const address = subnet + "93"
	f.Files["storage.cfg"] += fmt.Sprintf(nfsStorage, "archive", address, "backup")
	return lab.HostSpec{Name: "archive", Address: address, Exports: []storage.Export{{Kind: "nfs", Name: "/srv/archive"}}}
}

// backupHook stands for a backup job whose time comes during the upgrade.
const backupHook = `hook "rolling_upgrade" "after_upgrade" {
  task "command" "job" { run = "pvesh set /cluster/backup/often --enabled 1" }
}
`

// stopBackupServer switches the server off for good, after a successful backup.
func stopBackupServer(s *story) {
	s.shell(s.node, "pvesh create /cluster/backup --id often --schedule '*/2' --storage archive --all 1 --enabled 0")
	for _, node := range s.workers {
		s.shell(node, "vzdump --all 1 --storage archive")
	}
	s.night.fault(lab.Fault{Kind: "power-off", Target: "archive"})
	s.replaceInSite(weeklyUpgrade, weeklyUpgrade+backupHook)
	<-time.After(time.Minute)
}
