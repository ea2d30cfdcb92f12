package forecast

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Effect is a set of things that a task may do. It is known without a plan, so a deferred task has it too.
type Effect = module.Effect

// The effects, which a module names in its traits.
const (
	Opaque      = traits.Opaque << iota // runs the user's own code, which may do anything
	Founds                              // creates the cluster on its host
	Joins                               // makes its host a member
	Leaves                              // removes a member
	Rewires                             // changes its host's network
	AppliesSDN                          // puts the pending SDN configuration into effect
	Filters                             // declares firewall rules
	CallsAPI                            // changes any object of the API
	Storages                            // adds, changes or removes a storage
	Maps                                // adds, changes or removes a resource mapping
	Guests                              // creates, changes or destroys a guest
	Refits                              // changes the devices or files that a guest uses; only a change has it, not a module
	Moves                               // moves a guest or a disk
	Ceph                                // changes Ceph
	Files                               // writes whole files
	Mounts                              // mounts or unmounts a file system
	Devices                             // changes which disks, devices or drivers its host has
	Services                            // starts or stops a unit
	Sources                             // changes apt's sources
	Installs                            // installs packages, and so users, groups, units, files and programs
	Upgrades                            // upgrades all packages
	NextRelease                         // upgrades to the next major release
	Stages                              // prepares its host for that
	Downloads                           // fetches package lists and packages
	Compares                            // compares the upgrades of the nodes
	RepairsBoot                         // checks and repairs what the next boot needs
	Drains                              // takes its host out of service
	HandsOver                           // reserves its host for manual work
	Replaces                            // replaces a node's machine
	Reboots                             // restarts its host
	PowersOn                            // switches a node on
)

// Object is the object of a kind that a change adds, changes or removes. Kind is the name of its collection.
type Object struct{ Kind, Key string }

// Pool is a resource pool with the guests that a change puts into it.
type Pool struct {
	Name   string
	Guests []int
	// KeepsOthers is false if all other guests leave the pool.
	KeepsOthers bool
}

// Destroyed is the ID of a guest that a change destroys.
type Destroyed int

// Power is the status, "running" or "stopped", that a change gives to a guest.
type Power struct {
	Guest  int
	Status string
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

// Edited is a copy of some sections after a change of one of them.
func Edited(sections []config.Section, id string, action module.Action, set Fields) []config.Section {
	i := slices.IndexFunc(sections, func(s config.Section) bool { return s.ID == id })
	if i < 0 {
		return sections
	}
	if sections = slices.Clone(sections); action == module.Delete {
		return slices.Delete(sections, i, i+1)
	}
	sections[i].Values = set.Over(sections[i].Values)
	return sections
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

// RebootCause is a package whose installation or removal may make a reboot of its host necessary.
type RebootCause string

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
		if c.Does(Joins) && c.Host != "" {
			names = lists.AppendNew(names, c.Host)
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

// MayFree reports whether earlier tasks may move or destroy the guest with an ID, or take a device or file from it.
// Other changes, such as of its memory, are no reason to postpone a refusal until the run.
func (e Earlier) MayFree(id any) bool {
	return e.Awaits(Guests|Moves) || e.Some(func(c Change) bool {
		return (c.Does(Refits|Moves) || c.Action == module.Delete) && strings.HasPrefix(c.ID+"/", fmt.Sprintf("guest/%v/", id))
	})
}

// ChangesHA reports whether earlier tasks change an HA resource, group or rule.
func (e Earlier) ChangesHA() bool {
	return e.Some(func(c Change) bool { return strings.HasPrefix(c.ID, "ha/") })
}

// MayAddStorage is MayAdd for a storage.
func (e Earlier) MayAddStorage(id string) string {
	return e.MayAdd(Storages|Ceph, "storage "+id, Need{Thing: traits.Storage, Name: id})
}
