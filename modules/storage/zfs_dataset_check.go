package storage

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/keycopy"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// plannedProperty is the value that an earlier task gives a property; "" if none does.
func plannedProperty(s *reconcile.Session, dataset, name string) string {
	if c := s.Planned(datasets, dataset); c != nil {
		fields, _ := forecast.Value[forecast.Fields](*c)
		return fields[name]
	}
	return ""
}

// afterParents returns a data set's properties as they are once earlier tasks have changed those that it inherits.
func afterParents(s *reconcile.Session, dataset string, have object.Values) object.Values {
	have = maps.Clone(have)
	for name := range have {
		from, inherited := strings.CutPrefix(have[sourceOf(name)], "inherited from ")
		if !inherited && from != "default" || zfsNoHeir.MatchString(name) {
			continue
		}
		for at := path.Dir(dataset); at != "." && (!inherited || under(at, from)); at = path.Dir(at) {
			if value := plannedProperty(s, at, name); value != "" {
				if have[name] = value; name == "mountpoint" && path.IsAbs(value) {
					have[name] = path.Join(value, dataset[len(at):])
				}
				break
			}
		}
	}
	return have
}

func checkDataset(ctx context.Context, s *reconcile.Session, a datasetArgs, step reconcile.Step) error {
	all, err := s.List(ctx, datasets)
	if err != nil {
		return err
	}
	earlier := forecast.Of(s.Target).On(s.Node)
	for _, other := range forecast.Each[forecast.Object](earlier) {
		if other.Kind == datasets.Name && (under(other.Key, a.Name) || under(a.Name, other.Key)) {
			s.Forecast = cmp.Or(s.Forecast, "an earlier task changes data set "+other.Key)
		}
	}
	if err := reportUnmounted(ctx, s, step); err != nil {
		return err
	}
	pool, _, below := strings.Cut(a.Name, "/")
	switch {
	case step.Action == "":
		return nil
	case step.Action == module.Delete && (!below || under(a.Name, "rpool/ROOT")):
		return s.Refuse("the data set is a pool, or contains the operating system", "a data set that may be destroyed", "correct the name")
	case step.Action == module.Delete:
		return checkChange(ctx, s, a, step)
	case all[pool] == nil:
		coming := awaited(earlier, storageArgs{Type: zfsPool, Pool: pool})
		if coming != "" {
			s.Forecast = coming
			break
		}
		if !earlier.Some(func(c forecast.Change) bool { _, other := forecast.Value[forecast.Disks](c); return other }) {
			coming = earlier.MayBring(forecast.Devices, "the pool "+pool)
		}
		if s.Forecast = cmp.Or(coming, earlier.MayBring(0, "the pool "+pool)); s.Forecast != "" {
			return nil
		}
		r := s.Refuse("there is no ZFS pool "+pool+"."+diag.DidYouMean(pool, slices.Sorted(maps.Keys(all))), "a pool",
			"correct the \"name\" or \"hosts\" argument, or create the pool with an earlier local_disk task")
		r.Look = "zpool list; zpool import"
		return r
	}
	return checkChange(ctx, s, a, step)
}

// reportUnmounted makes a finding of a data set that should be mounted and is not.
func reportUnmounted(ctx context.Context, s *reconcile.Session, step reconcile.Step) error {
	name, point := step.Want.Key, step.Have["mountpoint"]
	if step.Want.Absent || step.Have["mounted"] != "no" || step.Have["canmount"] != "on" || !path.IsAbs(point) {
		return nil
	}
	now, err := readLayout(ctx, s)
	if err != nil {
		return err
	}
	s.Target.Output().Found(finding.Finding{
		Subject: "data set " + name, Host: s.Node, State: finding.Stopped,
		Text: "data set " + name + " is not mounted", Fix: now.mountAdvice(name),
	})
	return nil
}

func (l layout) mountAdvice(name string) string {
	if point := l.sets.mountPoint(name); point != "" && l.taken(point, name) {
		return "the data set would hide the file system that is mounted on " + point + `: give the data set another mountpoint, or "none"`
	}
	return "mount it with zfs mount -l " + name
}

func checkChange(ctx context.Context, s *reconcile.Session, a datasetArgs, step reconcile.Step) error {
	x, err := foresee(ctx, s, a, step.Action, fieldsOf(step))
	if err != nil {
		return err
	}
	if step.Action == module.Delete {
		return wait.InOrder(ctx, x.checkPool, x.checkUsers, x.checkLoss, x.checkBusy)
	}
	properties := func(ctx context.Context) error { return x.checkProperties(ctx, step) }
	err = wait.InOrder(ctx, x.checkPool, properties, x.checkParent, x.checkKey,
		x.checkUsers, x.checkArrivals, x.checkVanishing, x.checkExposure, x.checkBusy)
	if err == nil {
		x.warnOfHeirs()
	}
	return err
}

// checkPool refuses a pool that is imported read-only, which shows in its own data set.
func (x *transition) checkPool(ctx context.Context) error {
	pool := poolOf(x.args.Name)
	if x.now.sets[pool]["readonly"] != "on" {
		return nil
	}
	readOnly, err := x.ask(ctx, `zpool list -H -o readonly "$1"`, pool)
	if err != nil || readOnly != "on" {
		return err
	}
	r := x.Refuse("the pool is imported read-only", "a writable pool", "export the pool, and import it again")
	return x.unlessEarlier(0, r)
}

// dryRun returns the output of zfs, or its reason for a refusal.
func dryRun(ctx context.Context, s *reconcile.Session, args ...string) (out, said string, err error) {
	r, err := s.Conn.Run(ctx, transport.Command{Argv: append([]string{"zfs"}, args...), Timeout: zfsReadTimeout})
	if err != nil || r.Exit == 0 {
		return string(r.Stdout), "", err
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(r.Stderr)), "\n")
	_, said, _ = strings.Cut(line, "': ")
	return "", cmp.Or(said, line, fmt.Sprint("exit ", r.Exit)), nil
}

// checkFixed refuses what cannot be changed.
func (x *transition) checkFixed(step reconcile.Step) error {
	name := x.args.Name
	isNewParent := x.before.sets[name][isPlanned] != "" && x.Planned(datasets, name) == nil
	for _, property := range inWriteOrder(x.fields) {
		have, want := step.Have[property], x.fields[property]
		usual, fixed := zfsFixed[property]
		fixed = fixed || (property == "volsize" && have == "")
		switch {
		case fixed && isNewParent && want != cmp.Or(x.before.sets[name][property], usual):
			return x.Refuse("an earlier task creates the data set, and "+property+" cannot be changed after creation",
				property+" "+want, "put this task before the tasks for its child data sets")
		case step.Action != module.Update:
		case fixed:
			return x.Refuse(fmt.Sprintf("%s is %s, and cannot be changed after creation", property, cmp.Or(have, "not set")),
				property+" "+want, "declare the current value, or copy the data to a new data set")
		case property == "keylocation" && step.Have["encryptionroot"] != name:
			return x.Refuse("the data set has no key of its own", "keylocation only on an encryption root", "remove keylocation")
		case property == "keylocation" && want == "none":
			return x.Refuse("the data set has a key of its own", "a keylocation", `set keylocation to a file or to "prompt"`)
		case property == "version" && want != "current" && zfsBytes(want) < zfsBytes(have):
			return x.Refuse("the data set has version "+have+", and cannot be downgraded", "version "+want, "remove the \"version\" property")
		case property != "volsize":
		case zfsBytes(want) < zfsBytes(have):
			return x.Refuse("the volume has "+have+" bytes, and shrinking it would destroy data",
				"a volume that does not shrink", "correct volsize")
		case x.before.sets[name]["readonly"] == "on" && x.after.sets[name]["readonly"] == "on":
			return x.Refuse("the volume is read-only, so its volsize cannot change", "a writable volume",
				"set readonly to \"off\" in the \"properties\" argument")
		case want != step.Want.Values[property]:
			x.Target.Warn(x.Node, "volsize of "+name+" is rounded up to a multiple of its block size: "+want)
		}
	}
	return nil
}

var reservedInDryRun = lazy.Compile(`(?m)^property\trefreservation\t(\d+)$`)

// checkProperties has ZFS judge them in the dry run of a creation, which also says how much a volume reserves.
func (x *transition) checkProperties(ctx context.Context, step reconcile.Step) error {
	if err := x.checkFixed(step); err != nil {
		return err
	}
	name, values, after := x.args.Name, maps.Clone(step.Want.Values), x.after.sets
	if step.Have["type"] == "volume" {
		values["volsize"] = cmp.Or(values["volsize"], step.Have["volsize"])
		values["volblocksize"] = step.Have["volblocksize"]
	}
	if pool := poolOf(name); len(values) > 0 && x.now.sets[pool] != nil {
		out, said, err := dryRun(ctx, x.Session, append(createArgs(values), "-nP", pool+"/pxrun")...)
		if err != nil {
			return err
		}
		if said != "" {
			return x.Refuse("ZFS reports: "+said, "valid properties", "correct the properties (see man zfsprops)")
		}
		grows := after.bytes(name, "refreservation") > x.before.sets.bytes(name, "refreservation")
		if exact := reservedInDryRun.FindStringSubmatch(out); exact != nil && grows {
			after.resize(name, map[string]string{"refreservation": exact[1]})
		}
	}
	saw := lackOfSpace(x.before.sets, after, name)
	if saw == "" {
		return nil
	}
	r := x.Refuse(saw, "sizes that fit", "correct the quota or reservation, or free up space first")
	if after.isVolume(name) {
		r.Fix = `correct volsize, free up space first, or make the volume sparse with a refreservation of "none"`
	}
	r.Look = "zfs list -r -o space,quota,refquota " + poolOf(name)
	return x.unlessEarlier(forecast.Moves|forecast.Guests, r)
}

// checkParent refuses what the dry run overlooks, since that does not open any data set.
func (x *transition) checkParent(context.Context) error {
	name, sets := x.args.Name, x.before.sets
	nearest := sets.nearest(name)
	ownKey := cmp.Or(x.fields["keyformat"], "none") != "none"
	independent := nearest == path.Dir(name) && (ownKey || x.fields["encryption"] == "off")
	needsKey := !independent && (nearest != name || x.fields["volsize"] != "")
	switch encrypted := x.after.sets.encrypted(name); {
	case needsKey && sets.locked(nearest):
		r := x.Refuse(nearest+" is locked: its key is not loaded", "a loaded key", "run zfs load-key, and zfs mount -a")
		r.Look = "zfs get encryptionroot,keystatus " + nearest
		return x.unlessEarlier(forecast.Services, r)
	case nearest == name:
	case sets.isVolume(nearest):
		return x.Refuse(nearest+" is a volume, which cannot have children", "a file system as its parent", "correct the name")
	case encrypted && !ownKey && !sets.encrypted(nearest):
		r := x.Refuse("the data set has no key, and does not inherit a key", "a key for its encryption", "set keyformat and keylocation")
		return x.unlessEarlier(0, r)
	case ownKey && !encrypted:
		return x.Refuse("the data set has a key, but no encryption", "a key only with encryption", "set encryption to \"on\" in the \"properties\" argument")
	case !ownKey && cmp.Or(x.fields["keylocation"], "none") != "none":
		return x.Refuse("the data set has a keylocation, but no keyformat", "keylocation only with keyformat", "set keyformat")
	}
	return nil
}

// inspectKey says what is wrong with the key file $1 of the format $2. The key stays on the node.
//
//go:embed zfs_inspect_key.sh
var inspectKey string

// checkKey refuses a key file with which a data set cannot be created, or not be opened after the next boot.
func (x *transition) checkKey(ctx context.Context) error {
	const want, fix = "a usable key", "correct keylocation, or write the key with an earlier task"
	name, location := x.args.Name, x.fields["keylocation"]
	file, isFile := strings.CutPrefix(location, "file://")
	switch {
	case !isFile:
		return nil
	case under(x.after.holder(file), name) && x.after.sets.place(x.after.holder(file)) != "/":
		return x.Refuse("the key "+file+" would be inside the data set that it unlocks", want, "keep the key elsewhere")
	case slices.Contains(x.earlier.WrittenBelow("/"), path.Clean(file)), x.earlier.Awaits(forecast.Files):
		return nil
	}
	var fault string
	var err error
	if x.now.sets.encrypted(name) && x.before.sets[name] != nil {
		_, fault, err = dryRun(ctx, x.Session, "load-key", "-n", "-L", location, name)
	} else {
		fault, err = x.ask(ctx, shellfile.Fill(inspectKey), file, x.fields["keyformat"])
	}
	if err != nil || fault == "" {
		return err
	}
	if x.earlier.Some(func(c forecast.Change) bool { return c.MayMount(path.Dir(file)) }) {
		x.Forecast = "an earlier task may mount the key " + file
		return nil
	}
	return x.unlessEarlier(0, x.Refuse("cannot use the key file "+file+": "+fault, want, fix))
}

// reviewDataset lets a change say what it mounts, which parents come with it, and which keys it destroys.
func reviewDataset(
	ctx context.Context, s *reconcile.Session, a datasetArgs, changes []module.Change,
) ([]module.Change, error) {
	for i := range changes {
		c := &changes[i]
		fields, _ := forecast.Carried[forecast.Fields](*c)
		x, err := foresee(ctx, s, a, c.Action, fields)
		if err != nil {
			return nil, err
		}
		if x.before.sets[poolOf(a.Name)] == nil { // nothing is known of a pool that a command brings
			continue
		}
		if c.Action == module.Delete && len(a.AllowInUse) > 0 {
			keys, err := x.lostKeys(ctx)
			if err != nil {
				return nil, err
			}
			keycopy.Guard(c, keycopy.FolderOf(s.Target.Host()), keys...)
		}
		forecast.Add(c, x.mountPoints())
		if parents := x.newParents(); len(parents) > 0 {
			c.Summary += ", and its missing parents " + strings.Join(parents, ", ")
		}
	}
	return changes, nil
}
