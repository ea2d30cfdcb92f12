// Package traits holds the metadata that a module declares about itself: what it creates and needs, its topic, and its
// role in a recovery and an import. Other packages query the traits instead of keeping their own tables of modules
// (ADR 104).
//
// A recovery rebuilds a lost cluster: it configures the nodes, restores the guests from backups, and starts them.
// An import (`pxrun import`) reads an existing cluster, and writes a site with a task for each of its objects.
package traits

import "github.com/pxrun/pxrun/engine/module"

// Traits hold for all tasks of a module. Only Topic is required.
type Traits struct {
	// Topic is the module's heading in lists of modules. Rank orders the modules of a topic, with 1 for the most used.
	// Modules without a rank follow by name.
	Topic Topic
	Rank  int

	// Effects are the kinds of change that the module may make, such as creating guests. If its task cannot be planned yet, a
	// later task can still tell that a missing guest may exist by then.
	Effects module.Effect
	// Makes is the object that a task declares. If the task cannot be planned, later problems with that object are
	// attributed to the task.
	Makes Ref
	// AlsoMakes are further objects that the task creates, and Needs are objects that must exist. A site's lab provides
	// the needed objects that no task creates.
	AlsoMakes, Needs []Ref
	// DependsOn names the modules that this one builds on, as service builds on package. If a package task cannot be planned,
	// any problem of a later service task is attributed to it.
	DependsOn []string
	// CreatesCluster marks a module such as cluster_create. Every module that works on a whole cluster depends on it.
	CreatesCluster bool
	// Guards means that the module's tasks stop a run before later tasks do harm, so --only keeps them.
	Guards bool
	// Readiness means that the readiness check plans the module's tasks. Their plans must not query apt or run code of the site.
	Readiness bool
	// NeedsEveryNode means that a runbook with this module never skips an offline node, even if that problem is accepted.
	NeedsEveryNode bool
	// Finds means that the module's findings (package finding) are listed even if its Spec.Purpose is not module.State.
	Finds bool

	// Part is the phase in which a recovery applies the module's tasks.
	Part Part
	// GuestArgument names an argument that lists guests. A task that sets it must wait for their restore, so its phase is BeforeStart.
	GuestArgument string
	// MakesNetwork says that a recovery applies its tasks before the first one that NeedsNetwork.
	MakesNetwork, NeedsNetwork bool
	// NeedsAny says that a task may need any earlier object, as the user's own code may.
	NeedsAny bool

	Import Import
	// NotInSnapshot says that a snapshot of a cluster lacks the module's objects. A rehearsal, which runs on a simulated
	// cluster built from that snapshot, may therefore refuse the module's tasks wrongly.
	NotInSnapshot bool
}

// Import says how pxrun import treats a module's objects.
type Import struct {
	// Runbook names the runbook that gets the module's tasks, such as "access", if the import writes several files.
	// The default is "settings", and "site" is the main runbook.
	Runbook string
	// First means that storages or guests depend on the objects, so that their tasks are written first.
	First bool
	// Files are patterns of the files in /etc/pve that the tasks cover. The import reports the files that no module covers.
	Files []string
}

// Declarer is implemented by the arguments of a built-in module, or by the module itself if it shares its argument
// type with another module. Traits is called on the zero value of the arguments.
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

// Part is the phase in which a recovery applies a task of the site, or a rule that chooses the phase.
type Part int

// The three phases, in their order, and the two rules ByPlace and Late.
const (
	// ByPlace is the default. It chooses AfterStart if an earlier task of the runbook declares a guest, and otherwise BeforeRestore.
	ByPlace Part = iota
	// BeforeRestore is the phase before the guests are restored.
	BeforeRestore
	// BeforeStart is the phase between the restore of the guests and their start.
	BeforeStart
	// AfterStart is the phase in which the guests are running.
	AfterStart
	// Late is for objects that guests do not need, such as users. It chooses AfterStart, unless a task of an earlier phase may
	// need the object.
	Late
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

// Opaque is the effect of the user's own code, which may do anything.
const Opaque module.Effect = 1

// Planned returns a module's change in the form that later tasks see.
func Planned(name string, effects module.Effect, c module.Change) module.Planned {
	return module.Planned{Module: name, Effects: effects, Change: c}
}

// Printer is implemented by the arguments of a task that shows a value.
type Printer interface {
	// Printed is the value as text. redact masks the known secrets in a string.
	Printed(redact func(string) string) string
}
