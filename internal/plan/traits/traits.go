// Package traits is what a module says of itself, beside its arguments: what it makes and needs, its topic, and its
// place in a recovery and an import. Whoever would keep a table of modules asks here instead (ADR 104).
package traits

import "github.com/pxrun/pxrun/engine/module"

// Traits hold for all tasks of a module. Only Topic is required.
type Traits struct {
	// Topic is its heading in lists of modules. Rank 1 is the most used there; those without one follow by name.
	Topic Topic
	Rank  int

	// Effects are what later tasks may expect of it, even before it is planned.
	Effects Effect
	// Makes is what a task declares. If the task cannot be planned, later problems about that are traced to it.
	Makes Ref
	// AlsoMakes is what comes with it, and Needs what must exist. A site's lab gets what is needed and not made.
	AlsoMakes, Needs []Ref
	// RestsOn are the modules whose failure explains any problem of this one, whatever the tasks name.
	RestsOn []string
	// CarriesAll says that every module that works on a whole cluster rests on this one.
	CarriesAll bool
	// Guards says that its tasks stop a run before later ones do harm, so --only keeps them.
	Guards bool
	// NeedsEveryNode says that its runbook never skips a node that is off, even if that is accepted.
	NeedsEveryNode bool
	// Finds says that its findings are listed, although it declares no state.
	Finds bool

	// Part is when a recovery applies its tasks. A task that has the argument GuestArgument is in BeforeStart.
	Part          Part
	GuestArgument string
	// MakesNetwork says that a recovery applies its tasks before the first one that NeedsNetwork.
	MakesNetwork, NeedsNetwork bool
	// NeedsAny says that a task may need any earlier object, as an Opaque one may.
	NeedsAny bool

	Import Import
	// NotInSnapshot says that a snapshot lacks its objects, so a rehearsal may refuse its tasks wrongly.
	NotInSnapshot bool
}

// Import says how pxrun import treats a module's objects.
type Import struct {
	// Runbook takes the tasks when a site is split. The default is "settings", and "site" is the main one.
	Runbook string
	// First says that storages or guests rest on the objects, so that they are written before those.
	First bool
	// Files are patterns of the files in /etc/pve that the tasks stand for. They are not noted as left out.
	Files []string
}

// Declarer is implemented by the arguments of a built-in module, or by the module if it shares them with another.
// It is asked of zero arguments.
type Declarer interface{ Traits() Traits }

// Of returns the traits of a module. One that declares none, such as one written in Lua, may do anything.
func Of(m module.Module) Traits {
	if d, ok := m.(Declarer); ok {
		return d.Traits()
	}
	if d, ok := m.NewArgs().(Declarer); ok {
		return d.Traits()
	}
	return Traits{Effects: Opaque}
}

// ByName returns the traits of modules by their names.
func ByName(modules []module.Module) map[string]Traits {
	all := make(map[string]Traits, len(modules))
	for _, m := range modules {
		all[m.Spec().Name] = Of(m)
	}
	return all
}

// Part is when a recovery applies a task of the site.
type Part int

// The parts, in their order.
const (
	ByPlace       Part = iota // AfterStart if it follows a guest in the runbook, else BeforeRestore
	BeforeRestore             // before the guests are restored
	BeforeStart               // before they start
	AfterStart                // when they run
	Late                      // AfterStart, unless a later task that comes before the start may need it
)

// Topic is a heading in lists of modules.
type Topic string

// The topics.
const (
	Guests        Topic = "Guests"
	Cluster       Topic = "Cluster"
	Network       Topic = "Network"
	Storages      Topic = "Storage and backups"
	Ceph          Topic = "Ceph"
	Availability  Topic = "High availability"
	Access        Topic = "Users and certificates"
	Notifications Topic = "Notifications and monitoring"
	Nodes         Topic = "Nodes and packages"
	Files         Topic = "Files, services and commands"
	Checks        Topic = "Checks and waits"
	Steps         Topic = "Steps of the built-in runbooks"
)

// Topics are the topics in the order of the lists.
var Topics = []Topic{
	Guests, Cluster, Network, Storages, Ceph, Availability, Access, Notifications, Nodes, Files, Checks, Steps,
}
