package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// Life are the arguments that say where a guest comes from, and whether it runs.
type Life struct {
	ID              int               `hcl:"id" min:"100" max:"999999999" doc:"The guest's ID (VMID)."`
	Node            inventory.NodeRef `hcl:"node,optional" doc:"Node at creation (default: by HA rules and free memory)." example:"cluster.lab.pve1"`
	Pool            string            `hcl:"pool,optional" doc:"The guest's resource pool."`
	Clone           int               `hcl:"clone,optional" min:"100" doc:"ID of the guest to clone at creation."`
	Full            bool              `hcl:"full,optional" doc:"Make a full clone of a template instead of a linked clone."`
	Storage         string            `hcl:"storage,optional" doc:"Storage for a full clone or restore (default: the source's)."`
	RestoreFrom     string            `hcl:"restore_from,optional" doc:"Backup storage for restoring a missing guest." example:"\"pbs\""`
	RestoreBefore   string            `hcl:"restore_before,optional" doc:"Ignore backups after this time (default zone: UTC)." example:"\"2026-03-01 14:30\""`
	RestoreNewest   bool              `hcl:"restore_newest,optional" doc:"Prefer the newest backup to a verified one."`
	Overcommit      bool              `hcl:"overcommit,optional" doc:"Restore even if the disks exceed the free space."`
	Reused          []string          `hcl:"reused_addresses,optional" doc:"Former IP and MAC addresses that other hosts now use. They may respond."`
	Template        *bool             `hcl:"template,optional" doc:"Convert to a template, which is irreversible."`
	State           string            `hcl:"state,optional" also:"started=running" oneof:"running stopped" doc:"Power state (default: unchanged, or running if new)."`
	Restart         bool              `hcl:"restart,optional" doc:"Restart the guest if a change requires it."`
	ShutdownTimeout time.Duration     `hcl:"shutdown_timeout,optional" default:"3m" min:"1s" doc:"Time allowed for a shutdown."`
	Force           bool              `hcl:"force,optional" doc:"Power the guest off after shutdown_timeout."`
	Allow           []string          `hcl:"allow,optional" oneof:"cannot_start cannot_write" doc:"Checks to override if they wrongly predict a failure."`
	OtherDevices    string            `hcl:"other_devices,optional" oneof:"ignore report" doc:"Whether to report undeclared devices and properties."`
	KnownVolumes    map[string]string `hcl:"known_volumes,optional" doc:"Expected volumes by slot, for pxrun drift." example:"{ scsi0 = \"vm-100-disk-0\" }"`
	KnownOptions    []string          `hcl:"known_options,optional" json:",omitzero" doc:"Options that other_devices does not report." example:"[\"args\"]"`
	RenameFrom      *string           `hcl:"rename_from,optional" doc:"Current name of a guest to rename (\"\" if unnamed)."`
	Ensure          string            `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"The value \"absent\" destroys the guest and its disks."`
	AllowBlank      []string          `hcl:"allow_blank,optional" doc:"Create an empty guest or disk despite this older data, as the error message names it. A trailing * is a wildcard." example:"[\"nas:backup/*\"]"`
}

// lifecycle is a task of the module vm or container.
type lifecycle struct {
	Life
	kind guest.Kind
	// name is declared, or else the task's. named says which.
	name  string
	named bool
	image string // of a container
	want  guestconf.Want
	// downloads are the images that the task fetches, by slot.
	downloads map[string]*download
	kept      []keptImage
	// initial, cloudInitStorage and root are arguments that the config does not show.
	initial          []initialVolume
	cloudInitStorage string
	root             rootCredentials
	// restore is nil unless it comes from a backup.
	restore *restoring
	// onLocked, if set, is called before a start waits for a lock.
	onLocked func()
}

// restoring is nil if the task names no backup.
func (l Life) restoring() *restoring {
	if l.RestoreFrom == "" {
		return nil
	}
	r := &restoring{
		from: []string{l.RestoreFrom}, newest: l.RestoreNewest, reused: l.Reused, overcommit: l.Overcommit, perNode: 2, perStorage: 2,
	}
	r.before, _ = parseMoment(l.RestoreBefore) // validate has read it
	if l.Storage != "" {
		r.Storages = map[string]string{"*": l.Storage}
	}
	return r
}

func (l Life) template() bool { return l.Template != nil && *l.Template }

// validate checks the arguments against each other. name is the declared one.
func (l Life) validate(name string) error {
	_, err := parseMoment(l.RestoreBefore)
	errs := []error{schema.At("restore_before", err)}
	no := func(wrong bool, at, text string) {
		if wrong {
			errs = append(errs, schema.At(at, errors.New(text)))
		}
	}
	no(l.Clone == l.ID, "clone", "a guest cannot be its own clone. Set \"clone\" to the ID of the source")
	no(l.Clone == 0 && l.Full, "full", "the argument \"full\" applies only to a clone. Set the \"clone\" argument, or remove \"full\"")
	no(l.Clone == 0 && l.RestoreFrom == "" && l.Storage != "", "storage",
		"the task's argument \"storage\" applies only to a clone or a restore. Set \"storage\" in the block of each disk")
	no(l.RestoreFrom == "" && (l.RestoreBefore != "" || l.RestoreNewest), "restore_from", "set restore_from to the storage that contains the backup")
	no(l.template() && l.State == stateRunning, "state", "a template cannot run. Remove the \"state\" argument")
	no(l.Ensure == "absent" && l.State == stateRunning, "state", `a guest that is destroyed cannot run. Set state = "stopped"`)
	no(l.Ensure == "absent" && name == "", "ensure", "destroying a guest needs its name as well as its id. Set the \"name\" argument")
	no(l.Ensure == "absent" && l.RenameFrom != nil && *l.RenameFrom != "", "rename_from",
		"to destroy a guest, set \"name\" to the guest's current name and remove rename_from")
	return errors.Join(errs...)
}

// checkTaskName checks the name of a task if the guest takes it. A script's call has none.
func (l Life) checkTaskName(name, task string) error {
	unnamed := lifecycle{Life: l}
	if name != "" || task == "" || unnamed.staysNameless() {
		return nil
	}
	return guestconf.CheckName(task)
}

func guestID(id int) string { return "guest/" + strconv.Itoa(id) }

type guestOut struct {
	ID   int    `hcl:"id" doc:"Its ID."`
	Name string `hcl:"name" doc:"The guest's name."`
	Node string `hcl:"node" doc:"The guest's node, if the guest exists."`
	SID  string `hcl:"sid" doc:"The guest's HA resource ID, such as vm:101."`
	// MACs are for DHCP reservations and the like.
	MACs map[string]string `hcl:"macs" doc:"The guest's MAC addresses, by interface slot."`
}

// guestArgs are the arguments of vm or container.
type guestArgs interface {
	// declared returns the task. Its name defaults to the given one.
	declared(task string) (*lifecycle, error)
}

// guestModule is vm or container.
type guestModule[A guestArgs] struct {
	module.Module
	kind guest.Kind
}

func defineGuest[A guestArgs](kind guest.Kind, spec module.Spec) module.Module {
	spec.Scope, spec.ItemsAtOnce = module.PerCluster, true
	known := func(t module.Target, a A) guestOut {
		l, _ := a.declared(t.Task()) // the plan reports the error
		return guestOut{ID: l.ID, Name: l.name, SID: guest.Guest{Kind: kind, ID: l.ID}.SID()}
	}
	return &guestModule[A]{kind: kind, Module: module.Define(spec, module.Funcs[A, guestOut]{
		Known:  known,
		Probes: func(t module.Target, _ A) []module.Probe { return guestProbes(t) },
		Plan: func(ctx context.Context, t module.Target, a A) ([]module.Change, error) {
			l, err := a.declared(t.Task())
			if err != nil {
				return nil, err
			}
			return l.plan(ctx, t)
		},
		Read: func(ctx context.Context, t module.Target, a A) (guestOut, error) {
			l, _ := a.declared(t.Task()) // it was planned
			return l.read(ctx, t, known(t, a))
		},
	})}
}

func (l *lifecycle) read(ctx context.Context, t module.Target, out guestOut) (guestOut, error) {
	e, done := earlierOf(t)
	joins := e.joins
	done()
	w, err := lookAtGuests(ctx, t, l.String(), joins, l.ids()...)
	if err != nil {
		return out, err
	}
	g, _ := w.Guest(l.ID)
	out.Node, out.MACs = g.Node, map[string]string{}
	for key, value := range guest.ParseFile(w.texts[l.ID]).Next {
		if mac := macAddress.FindString(value); mac != "" && strings.HasPrefix(key, "net") {
			out.MACs[key] = mac
		}
	}
	return out, nil
}

// Known implements module.Foreseer.
func (m *guestModule[A]) Known(t module.Target, args any) any {
	if f, ok := m.Module.(module.Foreseer); ok {
		return f.Known(t, args)
	}
	return nil
}

// Declares implements module.Declarer.
func (m *guestModule[A]) Declares(t module.Target, args any) []string {
	a, _ := args.(*A)
	l, _ := (*a).declared(t.Task()) // the plan reports the error
	return []string{guestID(l.ID)}
}

// Existing implements object.Source.
func (m *guestModule[A]) Existing(ctx context.Context, node string, conn transport.Conn) (tasks []object.Declared, err error) {
	site, texts, err := guest.ReadWhole(ctx, node, conn)
	if err != nil {
		return nil, err
	}
	if why := site.Missing("configs", "users"); why != "" {
		return nil, fmt.Errorf("%s: %s", node, why)
	}
	for _, g := range site.Guests {
		if g.Kind == m.kind {
			tasks = append(tasks, declareGuest(g, texts[g.ID]))
		}
	}
	return tasks, nil
}

// declareGuest writes the task of a guest. It leaves out where the guest is, and whether it runs.
func declareGuest(g guest.Guest, text string) object.Declared {
	c := guestconf.Parse(g.Kind, text)
	task := object.Declared{Name: cmp.Or(c.Name(), fmt.Sprint(g.Kind, g.ID)), IDs: []string{guestID(g.ID)}}
	if g.Unfinished || creationLock(g) {
		task.Notes = []string{fmt.Sprintf("%s is still being created, and is not imported", g)}
		return task
	}
	task.Args = []object.Arg{{Name: "id", Value: cty.NumberIntVal(int64(g.ID))}}
	if g.Template {
		task.Args = append(task.Args, object.Arg{Name: "template", Value: cty.True})
	}
	if g.Pool != "" {
		task.Args = append(task.Args, object.Arg{Name: "pool", Value: cty.StringVal(g.Pool)})
	}
	if c.Name() == "" {
		task.Args = append(task.Args, object.Arg{Name: "rename_from", Value: cty.StringVal("")})
	}
	task.Args = append(task.Args, object.Arg{Name: "other_devices", Value: cty.StringVal("report")})
	volumes := map[string]cty.Value{}
	for slot, name := range guestconf.VolumeNames(c) {
		volumes[slot] = cty.StringVal(name)
	}
	if len(volumes) > 0 {
		task.Args = append(task.Args, object.Arg{Name: "known_volumes", Value: cty.ObjectVal(volumes)})
	}
	args, leftOut := guestconf.Declare(c)
	task.Args = append(task.Args, args...)
	task.Abouts = map[string]string{guestID(g.ID): g.String() + " on " + g.Node}
	if leftOut = append(leftOut, guest.Besides(text)...); len(leftOut) > 0 {
		task.Notes = []string{fmt.Sprintf("%s of %s: not imported, and will not be changed", strings.Join(leftOut, ", "), g)}
	}
	return task
}
