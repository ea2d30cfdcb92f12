package forecast

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
)

// Effect is a set of things that a task may do. It is known without a plan, so a deferred task has it too.
type Effect uint32

// The effects.
const (
	Opaque      Effect = 1 << iota // runs the user's own code, which may do anything
	Founds                         // creates the cluster on its host
	Joins                          // makes its host a member
	Leaves                         // removes a member
	Rewires                        // changes its host's network
	AppliesSDN                     // puts the pending SDN configuration into effect
	Filters                        // declares firewall rules
	CallsAPI                       // changes any object of the API
	Storages                       // adds, changes or removes a storage
	Maps                           // adds, changes or removes a resource mapping
	Guests                         // creates, changes or destroys a guest
	Moves                          // moves a guest or a disk
	Ceph                           // changes Ceph
	Files                          // writes whole files
	Mounts                         // mounts or unmounts a file system
	Devices                        // changes which disks, devices or drivers its host has
	Services                       // starts or stops a unit
	Sources                        // changes apt's sources
	Installs                       // installs packages, and so users, groups, units, files and programs
	Upgrades                       // upgrades all packages
	NextRelease                    // upgrades to the next major release
	Stages                         // prepares its host for that
	Downloads                      // fetches package lists and packages
	Compares                       // compares the upgrades of the nodes
	RepairsBoot                    // checks and repairs what the next boot needs
	Drains                         // takes its host out of service
	HandsOver                      // reserves its host for manual work
	Replaces                       // replaces a node's machine
	Reboots                        // restarts its host
	PowersOn                       // switches a node on
)

// declared has a row for each built-in module. All others, such as those written in Lua, are opaque.
var declared = []struct {
	effects Effect
	modules string
}{
	{Opaque, "command script lua run"},
	{Founds | Joins, "cluster_create"},
	{Joins, "node_join"},
	{Leaves, "node_remove"},
	{Rewires, "network"},
	{AppliesSDN, "sdn_apply"},
	{Filters, "firewall"},
	{CallsAPI, "api_object"},
	{Storages, "storage"},
	{Maps, "mapping_dir mapping_pci mapping_usb"},
	{Guests, "vm container recovery"},
	{Moves, "migrate move_disk"},
	{Ceph, "ceph_crush ceph_flag ceph_fs ceph_keys ceph_mds ceph_mgr ceph_mon ceph_node ceph_osd ceph_pool"},
	{Ceph, "ceph_config ceph_mgr_module ceph_upgrade_daemons ceph_upgrade_finish"},
	{Ceph | Installs, "ceph_init ceph_install ceph_upgrade_packages"},
	{Files, "file template"},
	{Mounts, "zfs_dataset"},
	{Mounts | Devices, "mount local_disk"},
	{Devices, "kernel line multipath"},
	{Services | Mounts | Devices, "service"},
	{Sources, "apt_repository repository"},
	{Installs, "package syslog time_sync"},
	{Installs | Upgrades, "upgrade"},
	{Installs | Upgrades | NextRelease, "major_install"},
	{Stages, "major_prepare"},
	{Downloads, "packages_download"},
	{Compares, "upgrade_check"},
	{RepairsBoot, "boot_ready"},
	{Drains, "drain"},
	{HandsOver, "handover"},
	{Replaces, "replacement"},
	{Reboots | Devices, "reboot"},
	{PowersOn, "power_on fence_device"},
	// These tell what they do by values alone, or leave nothing that another task needs.
	{0, "account acl acme api_token backup_job certificate corosync_link datacenter guest ha_group ha_resource ha_rule"},
	{0, "image metric_server node_options notification_matcher notification_target pool qdevice realm replication role"},
	{0, "sysctl user user_group watchdog assert failover_drill gate guests_running ha_groups_save ha_migrated health"},
	{0, "major_check major_download network_check node_healthy pause power_off power_restore preflight release"},
	{0, "restore_drill wait_for"},
}

// Declared are the effects of the built-in modules, by name.
var Declared = sync.OnceValue(func() map[string]Effect {
	all := map[string]Effect{"": 0} // a task's own changes name no module
	for _, row := range declared {
		for name := range strings.FieldsSeq(row.modules) {
			all[name] = row.effects
		}
	}
	return all
})

func effectsOf(name string) Effect {
	if effects, builtIn := Declared()[name]; builtIn {
		return effects
	}
	return Opaque
}

// Fields are the fields of an object that a change sets. Those that it removes are empty.
type Fields map[string]string

// Over returns an object's fields after the change.
func (f Fields) Over(have map[string]string) map[string]string {
	then := map[string]string{}
	maps.Copy(then, have)
	maps.Copy(then, f)
	maps.DeleteFunc(then, func(name, value string) bool { _, set := f[name]; return set && value == "" })
	return then
}

// Storage is a storage that a change adds, changes or removes.
type Storage struct {
	ID      string
	Options Fields
}

// Mapping is a resource mapping, such as "pci/gpu", with the node of each entry that it has after a change.
type Mapping struct {
	Name  string
	Nodes []string
}

// Packages are the packages that a change installs or removes, with their versions where those are known.
type Packages map[string]string

// Disks are disks that a change takes for a local pool, or without one for an OSD.
type Disks struct {
	Pool  string
	Names []string
}

// CephNetworks are the networks of a new Ceph cluster.
type CephNetworks []string

// CephRepository is the repository of Ceph that a change enables, such as "no-subscription".
type CephRepository string

// Members are the hosts that the changes make members, the one that creates the cluster first.
func (e Earlier) Members() (names []string) {
	for c := range e.All() {
		if c.Does(Joins) && c.Host != "" && !slices.Contains(names, c.Host) {
			names = append(names, c.Host)
		}
	}
	return names
}

// Storage returns the action of the last change of a storage; "" if there is none.
func (e Earlier) Storage(id string) (last module.Action) {
	for c, s := range Each[Storage](e) {
		if s.ID == id {
			last = c.Action
		}
	}
	return last
}
