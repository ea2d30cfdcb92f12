package storage

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/zclconf/go-cty/cty"
)

//go:embed zfs_dataset.md
var datasetDoc string

const (
	zfsReadTimeout     = 2 * time.Minute
	zfsWriteTimeout    = 10 * time.Minute
	longestDatasetName = 255
)

type datasetArgs struct {
	Name         string              `hcl:"name" pve:"name,key" doc:"Full name, including the pool." example:"\"tank/media\""`
	Properties   map[string]zfsValue `hcl:"properties,optional" doc:"Properties, as for \"zfs set\"." example:"{ quota = \"1T\" }"`
	Inherit      []string            `hcl:"inherit,optional" doc:"Properties whose local values are removed."`
	AllowDestroy []string            `hcl:"allow_destroy,optional" doc:"The data sets that may be destroyed, with their data and snapshots. List each descendant too."`
	AllowInUse   []string            `hcl:"allow_in_use,optional" doc:"Guests or other users of the data set that may lose it, as the error message names them." example:"[\"guest 100\"]"`
	AllowHide    []string            `hcl:"allow_hide,optional" doc:"Directories whose files may become inaccessible."`
	AllowExpose  []string            `hcl:"allow_expose,optional" doc:"Data sets that may become less protected."`
	object.Presence
}

// Traits implements traits.Declarer.
func (*datasetArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Storages,
		Rank:          3,
		Effects:       forecast.Mounts,
		Makes:         traits.Ref{Thing: traits.Path, In: "name"},
		AlsoMakes:     []traits.Ref{{Thing: traits.Path, In: `properties\.mountpoint`, Form: "^/?(.+)"}},
		Needs:         []traits.Ref{{Thing: traits.Dataset, In: "name"}},
		DependsOn:     []string{"local_disk"},
		Part:          traits.BeforeRestore,
		Import:        traits.Import{Runbook: "storages", First: true},
		NotInSnapshot: true,
	}
}

var (
	datasetName  = lazy.Compile(`^[A-Za-z][\w.:-]*(/[\w.: -]*[\w: -][\w.: -]*)*$`)
	propertyName = lazy.Compile(`^([a-z][a-z0-9_]*|[a-z0-9_][a-z0-9_.-]*:[a-z0-9_.:-]*)$`)
	// notOurs are the data sets of the installer and of guests.
	notOurs = lazy.Compile(`^rpool/(ROOT(/|$)|data$|var-lib-vz$)|/(vm|base|subvol|basevol)-\d+-`)
)

// Validate checks what needs no node.
func (a *datasetArgs) Validate() error {
	if !datasetName.MatchString(a.Name) || len(a.Name) > longestDatasetName {
		return schema.At("name", fmt.Errorf("%q is not a valid data set name, such as tank/media", a.Name))
	}
	for name, value := range a.Properties {
		if !propertyName.MatchString(name) || value.Scalar == "" || strings.ContainsAny(string(value.Scalar), "\t\n") {
			return schema.At("properties", fmt.Errorf("%q needs a name such as quota or com.example:note, and a value of one line", name))
		}
	}
	for _, name := range a.Inherit {
		_, fixed := zfsFixed[name]
		if _, set := a.Properties[name]; set || fixed || zfsNoHeir.MatchString(name) || !propertyName.MatchString(name) {
			return schema.At("inherit", fmt.Errorf("%s cannot be inherited: set it only in the \"properties\" argument, to a value such as \"none\"", name))
		}
	}
	if p := a.Properties; p["keyformat"].Scalar != "" && !strings.Contains(string(p["keylocation"].Scalar), "://") {
		return schema.At("properties", errors.New(`a key cannot be entered interactively: set keylocation = "file:///PATH"`))
	}
	return nil
}

// datasets has no path in the API. Its Path identifies the objects in claims.
var datasets = &reconcile.Collection{
	Name: "zfs_dataset", Noun: "data set", Path: "/nodes/{node}/zfs", Key: "name", Items: true, List: listDatasets, Item: readDataset,
}

func zfsDataset() module.Module {
	spec := module.Spec{Summary: "Declare a ZFS data set or volume, with its properties", Doc: datasetDoc}
	return reconcile.Define(spec, reconcile.Kind[datasetArgs]{
		Collection: datasets, Lost: "its data", Foresee: afterParents, Check: checkDataset, Write: writeDataset, Import: importDatasets,
		Review: reviewDataset,
		Wants: func(a datasetArgs, o object.Object) []object.Object {
			for name, value := range a.Properties {
				o.Values[cmp.Or(zfsNames[name], name)] = value.of(name)
			}
			for _, name := range a.Inherit {
				o.Values[cmp.Or(zfsNames[name], name)] = ""
			}
			return []object.Object{o}
		},
		Diff: func(have, want object.Values) (diffs []object.Difference) {
			for _, name := range slices.Sorted(maps.Keys(want)) {
				if !zfsSame(have, name, want[name]) {
					diffs = append(diffs, object.Difference{Name: name, Have: have[name], Want: want[name]})
				}
			}
			return diffs
		},
		Describe: func(a datasetArgs, step reconcile.Step, c *module.Change) {
			c.Impact.Access, c.Impact.Lasting = []string{"share*"}, lastingEffects(a.Name, step.Diffs)
			if step.Action == module.Delete {
				c.Before = map[string]any{"type": step.Have["type"]}
			} else if step.Want.Values["volsize"] != "" {
				forecast.Add(c, forecast.Devices)
			}
		},
	})
}

// lastingEffects lists the changes of the properties that checkFixed does not let go down again.
func lastingEffects(name string, diffs []object.Difference) (effects []string) {
	for _, d := range diffs {
		switch d.Name {
		case "volsize":
			effects = append(effects, fmt.Sprintf("the growth of the volume %s to %s", name, guest.FormatBytes(zfsBytes(d.Want))))
		case "version":
			effects = append(effects, "the upgrade of the data set "+name+" to version "+d.Want)
		}
	}
	return effects
}

func zfs(ctx context.Context, s *reconcile.Session, args ...string) ([][]string, error) {
	const script = `command -v zfs >/dev/null && [ -e /sys/module/zfs ] || exit 0; exec zfs "$@"`
	out, err := s.Run(ctx, transport.Command{Script: script, Argv: args, Timeout: zfsReadTimeout})
	var rows [][]string
	for line := range strings.Lines(out) {
		rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
	}
	return rows, err
}

func listDatasets(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
	rows, err := zfs(ctx, s, "list", "-H", "-t", "filesystem,volume", "-o", "name,mountpoint")
	all := object.Objects{}
	for _, row := range rows {
		all[row[0]] = object.Values{"mountpoint": row[len(row)-1]}
	}
	return all, err
}

var xattrInDirectories = lazy.Compile(`^zfs-(0|2\.[0-2])\.`)

func readDataset(ctx context.Context, s *reconcile.Session, name string) (object.Values, error) {
	if s.Target == nil && notOurs.MatchString(name) { // an import leaves them out
		return nil, nil
	}
	rows, err := zfs(ctx, s, "get", "-Hp", "-o", "property,value,source", "all", name)
	have := object.Values{xattrOn: "sa"}
	for _, row := range rows {
		if len(row) == 3 {
			have[row[0]], have[sourceOf(row[0])] = row[1], row[2]
		}
	}
	if err == nil && have["xattr"] != "off" {
		if rows, err = zfs(ctx, s, "version"); len(rows) > 0 && xattrInDirectories.MatchString(rows[0][0]) {
			have[xattrOn] = "dir"
		}
	}
	return have, err
}

// fieldsOf are the properties that a step sets. An empty one is inherited.
func fieldsOf(step reconcile.Step) map[string]string {
	if step.Action == module.Create {
		return step.Want.Values
	}
	fields := map[string]string{}
	for _, d := range step.Diffs {
		fields[d.Name] = d.Want
	}
	size, block := zfsBytes(fields["volsize"]), zfsBytes(step.Have["volblocksize"])
	if size > 0 && block > 0 && size%block != 0 { // zfs create rounds up, and zfs set refuses
		fields["volsize"] = strconv.FormatInt(size-size%block+block, 10)
	}
	return fields
}

// inWriteOrder sorts properties so that those come first which may fail for lack of space, and those last which
// mount or share. A data set is writable for as long as possible.
func inWriteOrder(fields map[string]string) []string {
	last := []string{"canmount", "mountpoint", "readonly", "sharenfs", "sharesmb", "zoned"}
	rank := func(property string) int {
		switch {
		case property == "readonly" && fields[property] != "on":
			return -3
		case slices.Contains(spaceProperties, property):
			return -2
		}
		return slices.Index(last, property)
	}
	return slices.SortedFunc(maps.Keys(fields), func(a, b string) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(a, b))
	})
}

func updateCommands(name string, fields map[string]string) (commands [][]string) {
	afterSpace := false
	for _, property := range inWriteOrder(fields) {
		setting, isSpace := property+"="+fields[property], slices.Contains(spaceProperties, property)
		switch last := len(commands) - 1; {
		case fields[property] == "":
			commands = append(commands, []string{"inherit", property, name})
		case isSpace && afterSpace:
			commands[last] = slices.Insert(commands[last], 1, setting)
		default:
			commands = append(commands, []string{"set", setting, name})
		}
		afterSpace = isSpace
	}
	return commands
}

func writeDataset(ctx context.Context, s *reconcile.Session, step reconcile.Step) error {
	name := step.Want.Key
	switch step.Action {
	case module.Create:
		return runZFS(ctx, s, append(createArgs(step.Want.Values), "-p", name))
	case module.Delete:
		return destroyDataset(ctx, s, name)
	default:
		return updateDataset(ctx, s, step)
	}
}

// mountAgain takes pairs of a data set and its mount point.
const mountAgain = `# mount data sets again
while [ $# -gt 0 ]; do
	[ "$(zfs get -H -o value mounted "$1")" = yes ] || zfs mount "$1" || mount -t zfs "$1" "$2" || exit
	shift 2
done`

// updateDataset takes a move back that leaves a data set unmounted. zfs set reports success for that.
func updateDataset(ctx context.Context, s *reconcile.Session, step reconcile.Step) error {
	name, fields := step.Want.Key, fieldsOf(step)
	before, err := readLayout(ctx, s)
	if err != nil {
		return module.Untouched(err)
	}
	expected := before.sets.clone()
	moved := expected.apply(name, module.Update, fields)
	failure := runZFS(ctx, s, updateCommands(name, fields)...)
	if len(moved) == 0 {
		return failure
	}
	after, err := readLayout(ctx, s)
	lost := lists.First(moved, func(one string) bool {
		return expected[one][mountedAt] != "" && after.sets[one][mountedAt] == ""
	})
	if err != nil || lost == "" {
		return cmp.Or(failure, err)
	}
	saw := fmt.Sprintf("ZFS could not mount %s on %s", lost, expected[lost][mountedAt])
	if err := moveBack(ctx, s, step, before.sets, moved); err != nil {
		return errors.Join(failure, fmt.Errorf("%s, and could not restore the previous mount (check: zfs mount %s): %w", saw, lost, err))
	}
	return errors.Join(failure, fmt.Errorf("%s, so it was mounted again on %s", saw, before.sets[lost][mountedAt]))
}

func moveBack(ctx context.Context, s *reconcile.Session, step reconcile.Step, before zfsTree, moved []string) error {
	old := map[string]string{}
	for property := range fieldsOf(step) {
		switch _, inherited := accessDefaults[property]; {
		case inherited && !isOwn(step.Have, property):
			old[property] = ""
		case inherited, property == "canmount":
			old[property] = step.Have[property]
		}
	}
	failure := runZFS(ctx, s, updateCommands(step.Want.Key, old)...)
	c := transport.Command{Script: mountAgain, Mutates: true, Timeout: zfsWriteTimeout}
	for _, name := range moved {
		c.Argv = append(c.Argv, name, before[name][mountedAt])
	}
	_, err := s.Run(ctx, c)
	return errors.Join(failure, err)
}

func runZFS(ctx context.Context, s *reconcile.Session, commands ...[]string) error {
	for _, args := range commands {
		c := transport.Command{Argv: append([]string{"zfs"}, args...), Mutates: true, Timeout: zfsWriteTimeout}
		if _, err := s.Run(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func createArgs(values object.Values) []string {
	args := []string{"create"}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if name == "refreservation" && values[name] == "auto" && values["volsize"] != "" {
			continue // a new volume has that anyway, and zfs create does not know the word
		}
		if name == "volsize" {
			args = append(args, "-V", values[name])
		} else if values[name] != "" {
			args = append(args, "-o", name+"="+values[name])
		}
	}
	return args
}

// importDatasets declares what is set on each data set itself, or was received with it. It leaves out pools, and
// encrypted data sets with all below them: a child would bring its parent back in the clear.
func importDatasets(_ *reconcile.Session, all object.Objects, usual []object.Declared) (tasks []object.Declared) {
	for _, task := range usual {
		have, properties := all[task.Name], map[string]cty.Value{}
		if isPool(task.Name) {
			tasks = append(tasks, notePool(task.Name, have)...)
		}
		if isPool(task.Name) || notOurs.MatchString(task.Name) {
			continue
		}
		for name, value := range have {
			normal, fixed := zfsFixed[name]
			if (isOwn(have, name) && value != "") || (fixed && value != normal) {
				properties[name] = cty.StringVal(value)
			}
		}
		task.Args, task.Notes = []object.Arg{{Name: "name", Value: cty.StringVal(task.Name)}}, nil
		if len(properties) > 0 {
			task.Args = append(task.Args, object.Arg{Name: "properties", Value: cty.ObjectVal(properties)})
		}
		if origin := cmp.Or(have["origin"], "-"); origin != "-" {
			task.Notes = []string{"not imported: the fact that " + task.Name + " is a clone of " + origin}
		}
		for above := path.Dir(task.Name); above != "."; above = path.Dir(above) {
			if zfsTree(all).encrypted(above) {
				task.Args, task.Notes = nil, []string{"not imported: " + task.Name + ", because it is below the encrypted data set " + above}
			}
		}
		if cmp.Or(have["encryption"], "off") != "off" {
			task.Args, task.Notes = nil, []string{"not imported: the encrypted data set " + task.Name}
		}
		tasks = append(tasks, task)
	}
	return tasks
}

// notePool names the properties that are set on a pool's own data set, which its children inherit.
func notePool(pool string, have object.Values) []object.Declared {
	own := lists.Filter(slices.Sorted(maps.Keys(have)), func(property string) bool { return isOwn(have, property) })
	if len(own) == 0 {
		return nil
	}
	note := "not imported: the ZFS pool " + pool + " with its " + strings.Join(own, ", ")
	return []object.Declared{{Notes: []string{note}}}
}
