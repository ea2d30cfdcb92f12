package guest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
)

// Way is how a guest goes to another node.
type Way string

// The ways. A guest under HA goes where it is told by the HA manager, in the same ways.
const (
	Live     Way = "live"     // it runs on without a break
	Offline  Way = "offline"  // it does not run
	Restart  Way = "restart"  // a container that is shut down, moved and started
	Nowhere  Way = ""         // it cannot
	AtTarget Way = "is there" // nothing to do
)

// Code names a reason for those who decide by it.
type Code string

// The codes.
const (
	IsTemplate        Code = "template"
	IsLocked          Code = "lock"
	IsHalted          Code = "halted"       // QEMU has paused it after an error
	NoTarget          Code = "target"       // unknown, offline, in maintenance
	StateUnknown      Code = "unknown"      // something could not be read
	InHAError         Code = "ha-error"     // the HA manager does nothing with it
	HADisarmed        Code = "ha-disarmed"  // nor with any
	HARule            Code = "ha-rule"      // only in an Obstacle
	LocalDevice       Code = "device"       // passthrough
	MappingMissing    Code = "mapping"      // the target has no such device
	LocalDisk         Code = "local-disk"   // it may only be copied if asked for
	LocalMedium       Code = "cdrom"        // an ISO image or drive of the node
	LocalPath         Code = "path"         // a device or folder of the node
	HasSnapshot       Code = "snapshot"     // that cannot travel
	HasClones         Code = "clones"       // a local disk is a linked clone, or the base of one
	LeftoverVolume    Code = "leftover"     // the target has a volume of that name, which cannot be renamed
	ForeignVolume     Code = "owner"        // the disk belongs to another guest
	StorageMissing    Code = "storage"      // not there, off, or not on a node
	StorageContent    Code = "content"      // it does not take such volumes
	StorageKind       Code = "storage-type" // its volumes cannot be copied
	NotReplicated     Code = "replication"  // it is replicated elsewhere
	JobFails          Code = "job-fails"    // the migration runs a replication job that cannot succeed
	JobRemoved        Code = "job"          // a replication job is about to go
	BridgeMissing     Code = "bridge"       // the target lacks it
	CPUDiffers        Code = "cpu"          // the target cannot run its processor
	OlderTarget       Code = "version"      // the target runs an older Proxmox VE
	MemoryShort       Code = "memory"       // the target has not enough left
	TargetLacks       Code = "target-lacks" // CPUs, a file, or something else that an option needs
	TooSlow           Code = "time-limit"   // copying its disks would outlast the migration's time limit
	UnknownOption     Code = "unknown-option"
	PrivateBridge     Code = "private-bridge"
	NeedsRestart      Code = "needs-restart"
	ClipboardNotLive  Code = "clipboard"
	PreconditionsSaid Code = "preconditions" // Proxmox VE's own check, of the target
	MoveRefused       Code = "refused"       // the same, of any
)

// Reason is why a guest cannot move, or (as a note) what is to be known about it.
type Reason struct {
	Code Code
	// Saw is what is the case, Want what would have to be, Look how to see for oneself, Fix the remedy.
	Saw, Want, Look, Fix string
	// Repair, if set, is Fix for those who do not choose the target.
	Repair string
	// Override is the argument that permits it.
	Override permit.Permission
	// Ignorable says that Options.Ignore can lift it.
	Ignorable bool
	// MayPass says that the configuration may be right, and that something is only down, not mounted or unread.
	MayPass bool
	// Drive, if set, is the CD drive whose medium is the cause. Ejecting the medium removes the reason.
	Drive string
}

// orElsewhere adds another target to the remedy.
func (r *Reason) orElsewhere() *Reason {
	r.Repair = r.Fix
	r.Fix += ", or choose another target"
	return r
}

func (r Reason) String() string { return r.Saw }

// Options are what a move may do.
type Options struct {
	// LocalDisks may be copied to the target.
	LocalDisks bool
	// Storages say where volumes go: by their storage's name, "" being all others. What is not said stays on a storage of the
	// same name.
	Storages map[string]string
	// Restart lets containers be shut down and started again.
	Restart bool
	// Overcommit lets more memory be promised on the target than it has.
	Overcommit bool
	// Ignore names options whose ties are not checked: "args", or "104:args" for one guest.
	Ignore []string
	// Returning says that the guest goes back to its own node, so an option that binds it to one is no reason.
	Returning bool
	// RemovesUID lets the move first remove a uid that the target cannot read, as a return always does.
	RemovesUID bool
	// Released says that the end of the target's maintenance has been requested.
	Released bool
	// Allowance is the memory that may be committed on the target even if it has less, in bytes.
	Allowance int64
	// Mine says that the guest's lock, if it is a migration's, belongs to the one who asks: a move that an earlier run began.
	Mine bool
	// Promised is the memory that is on its way to the target already, in bytes.
	Promised int64
}

func (o Options) storage(name string) string {
	if to, ok := o.Storages[name]; ok {
		return to
	}
	if to, ok := o.Storages[""]; ok {
		return to
	}
	return name
}

// Move is how a guest would go to a node.
type Move struct {
	Way    Way
	ByHA   bool
	Target string
	// RAM and Disk are the bytes that go over the network.
	RAM, Disk int64
	// Copied are the volumes that do.
	Copied []Volume
	// New are those of them that have no replica on the target, and so take space there.
	New []Volume
	// Reasons are what keeps it from moving; none means that it can. Notes do not.
	Reasons, Notes []Reason
}

// Can reports whether nothing speaks against the move.
func (m Move) Can() bool { return len(m.Reasons) == 0 }

// Has reports whether a code is among the reasons.
func (m Move) Has(c Code) bool {
	return slices.ContainsFunc(m.Reasons, func(r Reason) bool { return r.Code == c })
}

// CanMove decides whether and how a guest can go from where it is to a node, by the reference's refusals (§6.2, §6.7) and by
// what Proxmox VE does not check: bridges, processors, versions, memory. All reasons are given, not the first alone. What is
// not known counts against the move.
func CanMove(s *Site, g Guest, to string, o Options) Move { return canMove(s, nil, g, to, o) }

// needed are the reads without which nothing is known of any move.
var needed = []string{"configs", "members", "storages", "ha resources", "ha manager", "ha guests"}

// canMove decides, with the help of an index if there is one.
func canMove(s *Site, x *Index, g Guest, to string, o Options) Move {
	m := Move{Target: to, ByHA: g.ByHA()}
	if g.Node == to {
		m.Way = AtTarget
		return m
	}
	d := decision{s: s, x: x, g: g, to: to, o: o, m: &m}
	running, known := d.runs()
	d.running = running
	if !known {
		d.no(StateUnknown, "cannot determine whether the guest is running on "+g.Node, "a known guest state", g.Kind.Tool()+" status "+fmt.Sprint(g.ID), "")
	}
	if why := d.unread(); why != "" {
		d.no(StateUnknown, why, "readable files in /etc/pve", "ls /etc/pve", "")
	}
	if o.Returning && pve.PausedByError(g.Status) { // a migration would resume it, and leave no trace of the error
		d.no(IsHalted, "the VM is paused because of an error: "+g.Status, "a running VM", fmt.Sprintf("qm status %d", g.ID), "")
	}
	d.identity()
	d.target()
	d.uid()
	d.managed()
	d.devices()
	d.ties()
	d.volumes()
	d.replication()
	if running {
		d.hardware()
	}
	m.Way = d.way()
	if !m.Can() {
		m.Way = Nowhere
	}
	return m
}

// decision collects the reasons of one move.
type decision struct {
	s       *Site
	x       *Index // nil: the site is asked
	g       Guest
	to      string
	o       Options
	m       *Move
	running bool
}

func (d *decision) no(code Code, saw, want, look, fix string) *Reason {
	d.m.Reasons = append(d.m.Reasons, Reason{Code: code, Saw: saw, Want: want, Look: look, Fix: fix})
	return &d.m.Reasons[len(d.m.Reasons)-1]
}

func (d *decision) note(code Code, saw string) {
	d.m.Notes = append(d.m.Notes, Reason{Code: code, Saw: saw})
}

// show is the command that shows the guest's config.
func (d *decision) show() string { return fmt.Sprintf("%s config %d", d.g.Kind.Tool(), d.g.ID) }

func (d *decision) way() Way {
	switch {
	case !d.running:
		return Offline
	case d.g.Kind == CT:
		return Restart
	}
	d.m.RAM = d.g.Memory
	return Live
}

// lockHolder says who holds a lock, and what ends it.
func lockHolder(lock string) string {
	switch lock {
	case "backup":
		return "a backup (vzdump) is running, or one was interrupted"
	case "snapshot", "snapshot-delete", "rollback":
		return "a snapshot is being created, deleted or rolled back"
	case "migrate":
		return "another migration is running, or one was interrupted"
	case "clone", "create", "disk", "fstrim", "mounted", "destroyed":
		return "the task that set this lock is running, or was interrupted"
	case "suspending", "suspended":
		return "the guest is suspended to disk"
	}
	return "the cause of the lock is unknown"
}

func (d *decision) identity() {
	if d.g.Template {
		d.no(IsTemplate, "it is a template", "a regular guest; pxrun does not migrate templates", d.show(), "remove the template from the selection")
	}
	if d.g.Lock != "" && !(d.o.Mine && d.g.Lock == "migrate") {
		d.no(IsLocked, fmt.Sprintf("it is locked (%s): %s", d.g.Lock, lockHolder(d.g.Lock)), "no lock",
			fmt.Sprintf("pvesh get /nodes/%s/tasks --vmid %d --source active; %s", d.g.Node, d.g.ID, d.show()),
			fmt.Sprintf("wait for the task; pxrun never removes a lock. If no task is running: %s unlock %d", d.g.Kind.Tool(), d.g.ID))
	}
	if d.running && d.g.Kind == CT && !d.o.Restart {
		d.no(NeedsRestart, "running containers cannot be migrated live",
			"permission to shut down, migrate and restart the container", fmt.Sprintf("pct status %d", d.g.ID),
			"").Override = permit.Set("restart", true)
	}
	if d.running && d.g.Kind == VM && d.g.Clipboard {
		d.note(ClipboardNotLive, "it uses the VNC clipboard: with machine versions older than 10.1 it does not move live")
	}
}

func (d *decision) target() {
	switch {
	case !d.member(d.to):
		d.no(NoTarget, fmt.Sprintf("%s is not a node of the cluster, whose nodes are %s", d.to, strings.Join(d.s.Names(), ", ")), "a node of the cluster", "pvecm nodes", "")
		return
	case !d.online(d.to):
		d.no(NoTarget, d.to+" is offline", "a node that is online", "pvecm status",
			"bring the node back online").orElsewhere()
		return
	}
	if d.s.HA == nil || d.s.HA.Manager == nil || d.released(d.to) || d.o.Released {
		return
	}
	status := d.s.HA.Manager.Nodes[d.to]
	if slices.Contains(d.s.HA.Manager.Maintenance, d.to) || status == "maintenance" {
		fix := "ha-manager crm-command node-maintenance disable " + d.to
		d.no(NoTarget, d.to+" is in maintenance", "a node that can receive guests", "ha-manager status",
			fix+", or choose another target").Repair = fix
	} else if d.g.ByHA() && status != "" && status != "online" {
		d.no(NoTarget, fmt.Sprintf("the HA manager reports %s as %s", d.to, status), "online", "ha-manager status", "")
	}
}

func (d *decision) managed() {
	if !d.g.ByHA() {
		return
	}
	look := "ha-manager status"
	service := d.g.Managed.Service
	switch manager := d.s.HA.Manager; {
	case manager == nil:
		d.no(StateUnknown, "the guest is managed by HA, but the HA manager (CRM) has not run yet", "an active HA master", look, "")
	case manager.Disarmed != "":
		d.no(HADisarmed, "the HA stack is disarmed ("+manager.Disarmed+"): commands are ignored", "an armed HA stack", look, "ha-manager crm-command arm-ha")
	case !d.g.Managed.Known:
		d.no(StateUnknown, "the HA manager has not registered the guest yet", "a registered HA resource", look, "")
	case service.State == "error":
		d.no(InHAError, "the guest is in the HA state \"error\", so the HA manager does not act on it", "an HA resource without an error", look,
			fmt.Sprintf("fix the cause, run ha-manager set %s --state disabled, then set the state to \"started\" again", d.g.SID()))
	case service.State != "started" && service.State != "stopped":
		d.no(StateUnknown, fmt.Sprintf("the HA manager is busy with the guest: state %s on %s", service.State, service.Node), "the HA state \"started\" or \"stopped\"", look,
			"wait until the HA manager has finished")
	}
}

func (d *decision) devices() {
	// Encrypted memory binds a VM to its node only while it runs (qemu-server 9.2.6, check_non_migratable_resources).
	if slices.ContainsFunc(d.g.Devices, func(key string) bool { return d.running || key != "amd-sev" && key != "intel-tdx" }) {
		saw := "it uses local devices: " + strings.Join(d.g.Devices, ", ")
		fix := "remove the devices from the guest's config"
		if d.running {
			fix = "stop the guest, or " + fix
		}
		d.no(LocalDevice, saw, "no local devices", d.show(), fix)
	}
	for _, device := range d.g.Mapped {
		nodes := d.s.Mappings[device.Mapping]
		switch {
		case !slices.Contains(nodes, d.to):
			d.no(MappingMissing, fmt.Sprintf("%s uses the mapping %s, which has no entry for %s", device.Key, device.Mapping,
				d.to), "a mapping for "+d.to, "cat /etc/pve/mapping/*.cfg",
				"add the node to the mapping").orElsewhere()
		case d.running && !d.s.LiveMappings[device.Mapping]:
			d.no(LocalDevice, fmt.Sprintf("%s is a mapped device that prevents live migration", device.Key), "a stopped VM, or a VM without such a device", d.show(),
				"stop the VM first")
		}
	}
}
