package storage

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// transition is a change of one data set, as what it does to all of them. The checks compare before with after, and
// do not ask which property makes the difference.
type transition struct {
	*reconcile.Session
	args    datasetArgs
	fields  map[string]string
	earlier forecast.Earlier
	// now is the node as it was read, and before as earlier tasks leave it.
	now, before, after layout
	// unmounted are the data sets that ZFS unmounts, be it for a moment.
	unmounted []string
}

func foresee(
	ctx context.Context, s *reconcile.Session, a datasetArgs, action module.Action, fields map[string]string,
) (*transition, error) {
	now, err := readLayout(ctx, s)
	if err != nil {
		return nil, err
	}
	x := &transition{Session: s, args: a, fields: fields, earlier: forecast.Of(s.Target).On(s.Node), now: now}
	x.before = now.after(x.earlier)
	x.after = layout{x.before.sets.clone(), x.before.others}
	x.unmounted = x.after.sets.apply(a.Name, action, fields)
	return x, nil
}

// changes reports whether an existing data set gets another value.
func (x *transition) changes(name, property string) bool {
	was, is := x.before.sets[name][property], x.after.sets[name][property]
	return was != "" && is != "" && was != is
}

// arrives reports whether a data set is mounted where it was not, now or at the next boot.
func (x *transition) arrives(name string) bool {
	was, is := x.before.sets, x.after.sets
	differs := is.place(name) != was.place(name) || is[name][mountedAt] != was[name][mountedAt]
	return differs && is.place(name) != ""
}

// leaves reports whether a data set is no longer where it was, now or at the next boot.
func (x *transition) leaves(name string) bool {
	was, is := x.before.sets, x.after.sets
	atBoot := was.bootPoint(name) != "" && is.bootPoint(name) == ""
	return atBoot || (was.place(name) != "" && is.place(name) != was.place(name))
}

// newParents are the data sets that come with that of the task.
func (x *transition) newParents() []string {
	return lists.Filter(x.after.sets.names(), func(name string) bool {
		return x.before.sets[name] == nil && name != x.args.Name && !isPool(name)
	})
}

// mountPoints is what later tasks learn.
func (x *transition) mountPoints() (points forecast.MountPoints) {
	was, is := x.before.sets, x.after.sets
	for _, name := range was.from(x.args.Name) {
		if point := was.mountPoint(name); point != "" && point != is.mountPoint(name) {
			points.Freed = append(points.Freed, point)
		}
	}
	for _, name := range is.names() {
		at, point := is[name][mountedAt], is.mountPoint(name)
		switch {
		case at != "" && at != was[name][mountedAt]:
			points.Mounted = append(points.Mounted, at)
			if is.encrypted(name) {
				points.Late = append(points.Late, at)
			}
		case at == "" && point != "" && point != "/" && point != was.mountPoint(name):
			points.Bare = append(points.Bare, point)
		}
	}
	points.ReadOnly, points.Writable = x.after.byAccess()
	return points
}

// byAccess tells the mount points of read-only data sets from all others.
func (l layout) byAccess() (readOnly, writable []string) {
	for _, name := range l.sets.names() {
		switch at := l.sets[name][mountedAt]; {
		case at == "":
		case l.sets[name]["readonly"] == "on":
			readOnly = append(readOnly, at)
		default:
			writable = append(writable, at)
		}
	}
	for _, m := range l.others {
		writable = append(writable, m.point)
	}
	return readOnly, writable
}

// unlessEarlier returns a refusal, unless an earlier command or a task with one of the effects may remove its cause.
// The task is planned again before it is applied.
func (x *transition) unlessEarlier(effects forecast.Effect, r *module.Refusal) error {
	if !x.earlier.May(effects | forecast.Opaque) {
		return r
	}
	x.Forecast = "this task will be refused unless an earlier task fixes the following problem: " + r.Saw
	return nil
}

// content is what a path holds.
type content string

const (
	nothingThere content = "missing"
	cannotBeMade content = "sealed"
	emptyFolder  content = "empty"
	onlyFolders  content = "folders"
	someFiles    content = "files"
	noFolder     content = "other"
)

// inspectFolder prints the content of $1. What cannot be read counts as files.
var inspectFolder = shellfile.Fill(inspectFolderFile)

//go:embed zfs_inspect_folder.sh
var inspectFolderFile string

func (x *transition) ask(ctx context.Context, script string, args ...string) (string, error) {
	out, err := x.Run(ctx, transport.Command{Script: script, Argv: args, Timeout: zfsReadTimeout})
	return strings.TrimSpace(out), err
}

// holdsData reports whether a data set has files of its own before the change. One that cannot be looked into may.
func (x *transition) holdsData(ctx context.Context, name string) (bool, error) {
	set, at := x.before.sets[name], x.now.sets[name][mountedAt]
	onIt := func(file string) bool { return x.before.holder(file) == name }
	switch {
	case slices.ContainsFunc(x.earlier.WrittenBelow(set[mountedAt]), onIt):
		return true, nil
	case set[isPlanned] != "":
		return false, nil
	case at == "" || x.now.taken(at, name): // not mounted, or shares its mount point with another mount
		return true, nil
	}
	found, err := x.ask(ctx, inspectFolder, at)
	return content(found) != emptyFolder && content(found) != onlyFolders, err
}

// taken reports whether anything but one data set is mounted at a point.
func (l layout) taken(at, name string) bool {
	for other, set := range l.sets {
		if other != name && set[mountedAt] == at {
			return true
		}
	}
	return slices.ContainsFunc(l.others, func(m otherMount) bool { return m.active && m.point == at })
}

// beneath is what a new mount would cover. The directory may lie on a data set that is elsewhere now, or is planned.
func (x *transition) beneath(ctx context.Context, point string) (content, error) {
	holder, dir := x.after.holder(path.Dir(point)), point
	if holder != "" {
		at := x.now.sets[holder][mountedAt]
		if x.after.sets[holder][isPlanned] != "" || at == "" {
			return nothingThere, nil
		}
		dir = path.Join(at, strings.TrimPrefix(point, x.after.sets[holder][mountedAt]))
	}
	freed := func(m otherMount) bool {
		return m.active && under(dir, m.point) && !slices.Contains(x.before.others, m)
	}
	if x.now.holder(dir) != holder || slices.ContainsFunc(x.now.others, freed) { // what is there is covered already
		return emptyFolder, nil
	}
	found, err := x.ask(ctx, inspectFolder, dir)
	coming := func(m otherMount) bool { return under(dir, m.point) && !slices.Contains(x.now.others, m) }
	foreseen := x.now.sets[holder]["readonly"] == "on" || slices.ContainsFunc(x.before.others, coming)
	if content(found) == cannotBeMade && foreseen { // the layout tells whether it is writable by then
		return nothingThere, err
	}
	return content(found), err
}

// collision says which other mount a data set at a point would cover, or be covered by; "" for none.
func (x *transition) collision(name, point string) string {
	sets := x.after.sets
	mountsNow := sets[name][mountedAt] != ""
	ground := sets[x.after.holder(path.Dir(point))][mountedAt]
	for _, other := range sets.names() {
		at, mounted := sets.place(other), sets[other][mountedAt] != ""
		if sets.encrypted(other) {
			at = cmp.Or(at, sets.mountPoint(other))
		}
		stays := mounted && !x.arrives(other) && !slices.Contains(x.unmounted, other)
		mountsLater := mountsNow || sets.locked(name) // the boot mounts the others in the right order
		switch {
		case other == name || at == "":
		case at == point:
			return fmt.Sprintf("%s is the mount point of %s too, so one would hide the other", point, other)
		case stays && mountsLater && under(at, point):
			return fmt.Sprintf("%s at %s would hide the data set %s at %s", name, point, other, at)
		case !mounted && mountsNow && at != "/" && under(point, at) && !under(ground, at):
			return fmt.Sprintf("%s is not mounted, and would later hide %s at %s", other, name, point)
		}
	}
	for _, m := range x.after.others {
		there := func(other otherMount) bool { return other.active && other.point == m.point }
		awaited := !slices.ContainsFunc(x.after.others, there) && !under(ground, m.point)
		switch {
		case m.source == name && !m.active:
		case m.point == point, m.active && under(m.point, point):
			return fmt.Sprintf("%s at %s would hide the mount %s", name, point, m.point)
		case awaited && under(point, m.point):
			return fmt.Sprintf("%s is not mounted, and would later hide %s at %s", m.point, name, point)
		}
	}
	return ""
}

// checkArrivals refuses new mounts that hide something, or that ZFS cannot make.
func (x *transition) checkArrivals(ctx context.Context) error {
	for _, name := range lists.Filter(x.after.sets.names(), x.arrives) {
		point, err := x.ask(ctx, `readlink -m -- "$1"`, x.after.sets.place(name))
		if err != nil {
			return err
		}
		if err := x.checkArrival(ctx, name, cmp.Or(point, x.after.sets.place(name))); err != nil {
			return err
		}
	}
	return nil
}

func (x *transition) checkArrival(ctx context.Context, name, point string) error {
	const want = "an empty mount point"
	sets, own := x.after.sets, name == x.args.Name
	allowed := slices.Contains(x.args.AllowHide, point)
	permission := x.allowHide(point)
	if saw := x.collision(name, point); saw != "" && !allowed {
		r := x.Refuse(saw, "a mount point that no other mount overlaps", "choose another mountpoint, or mount the outer file system first")
		r.Look = "findmnt; zfs list -o name,mountpoint,mounted,keystatus"
		return x.unlessEarlier(0, module.WithOverride(r, permission))
	}
	found, err := x.beneath(ctx, point)
	if err != nil {
		return err
	}
	written := lists.Filter(x.earlier.WrittenBelow(point), func(file string) bool {
		return !x.leaves(x.before.holder(file))
	})
	who := "the data set " + name
	if own {
		who, permission = "the data set", permit.Map("properties", "overlay", "on")
		allowed = allowed || x.args.Properties["overlay"].Scalar == "on"
	}
	holder := x.after.holder(path.Dir(point))
	switch {
	case found == noFolder:
		return x.Refuse(point+" is not a directory", want, "move that file away, or choose another mountpoint")
	case found == cannotBeMade:
		r := x.Refuse("ZFS cannot create "+point+": its parent is read-only, immutable or not a directory", want,
			"create the directory first, or choose another mountpoint")
		return x.unlessEarlier(0, r)
	case found == someFiles && !allowed:
		r := x.Refuse(point+" has files, which "+who+" would hide", want, "move the files away, or choose another mountpoint")
		return module.WithOverride(r, permission)
	case len(written) > 0 && !allowed:
		r := x.Refuse("an earlier task writes "+written[0]+", which "+who+" would hide", want, "put this task first")
		return module.WithOverride(r, permission)
	case sets[name]["overlay"] == "off" && (found == someFiles || found == onlyFolders):
		return x.Refuse(point+" is not empty, and "+name+" has overlay=off, so ZFS would not mount it", want,
			"empty the directory, or choose another mountpoint")
	case found == nothingThere && sets[holder]["readonly"] == "on":
		return x.Refuse(fmt.Sprintf("%s is read-only, so ZFS cannot create %s for %s", holder, point, name), want,
			`choose another mountpoint, set canmount to "noauto", or make the parent read-only afterwards`)
	}
	return nil
}

func (x *transition) allowHide(points ...string) permit.Permission {
	return permit.List("allow_hide", lists.AppendNew(slices.Clone(x.args.AllowHide), points...)...)
}

// listCovered prints a name that lies beneath the mount at $1. The unmount happens in a copy of the table of mounts.
const listCovered = `# look beneath a mount
command -v unshare >/dev/null || exit 0
exec unshare --mount --propagation private sh -c 'umount -n -l -- "$1" && ls -A -- "$1" | head -n 1' sh "$1"`

// vanishes reports whether a data set that stays is mounted nowhere afterwards, now or at the next boot.
func (x *transition) vanishes(ctx context.Context, name string) (bool, error) {
	is, at := x.after.sets, x.now.sets[name][mountedAt]
	if x.leaves(name) {
		byHand := x.before.sets.bootPoint(name) == "" && is.place(name) != ""
		return is.bootPoint(name) == "" && !byHand, nil
	}
	if !x.changes(name, "overlay") || is[name]["overlay"] != "off" || at == "" || at == "/" {
		return false, nil
	}
	covered, err := x.ask(ctx, listCovered, at)
	return covered != "", err
}

// checkVanishing refuses to take files out of sight.
func (x *transition) checkVanishing(ctx context.Context) error {
	var names, points []string
	for _, name := range x.after.sets.from(x.args.Name) {
		point := x.before.sets[name][mountedAt]
		if point == "" || slices.Contains(x.args.AllowHide, point) {
			continue
		}
		hidden, err := x.vanishes(ctx, name)
		if hidden && err == nil {
			hidden, err = x.holdsData(ctx, name)
		}
		if err != nil {
			return err
		}
		if hidden {
			names, points = append(names, name), append(points, point)
		}
	}
	if len(names) == 0 {
		return nil
	}
	saw := fmt.Sprintf("%s would be unmounted, now or by the next boot, which would hide the files in %s",
		strings.Join(names, ", "), strings.Join(points, ", "))
	r := x.Refuse(saw, "files that stay accessible", "correct the properties, or move the files away first")
	return module.WithOverride(r, x.allowHide(points...))
}

// opening says what a new value of a property does to the files of a data set; "" if it is harmless or asked for.
func (x *transition) opening(name, property string) string {
	was, is := x.before.sets[name][property], x.after.sets[name][property]
	spelledOut := name == x.args.Name && x.fields[property] != ""
	switch {
	case !x.changes(name, property):
	case property == "acltype" && was == "posix":
		return fmt.Sprintf("%s would get acltype=%s, so the ACLs of its files would no longer apply", name, is)
	case property == "xattr" && is == "off":
		return name + " would get xattr=off, which hides the extended attributes of its files"
	case spelledOut, x.after.sets.place(name) == "":
	case strings.HasPrefix(property, "share") && is != "off", property == "snapdir" && was == "disabled":
		return fmt.Sprintf("%s would inherit %s=%s, which exposes its files", name, property, is)
	}
	return ""
}

// exposure says how a change lays a data set open that its task does not spell out; "" if it does not.
func (x *transition) exposure(ctx context.Context, name string) (string, error) {
	was, is := x.before.sets, x.after.sets
	if was[name] == nil {
		for _, outer := range []string{path.Dir(name), x.after.holder(path.Dir(is.place(name)))} {
			if is.encrypted(outer) && !is.encrypted(name) && is.place(outer) != "/" {
				return name + " would have no encryption, although it is below the encrypted data set " + outer, nil
			}
		}
		return "", nil
	}
	saw := ""
	for _, property := range inWriteOrder(accessDefaults) {
		saw = cmp.Or(saw, x.opening(name, property))
	}
	outer := is.crossingShare(name)
	wasShared := was[name]["sharenfs"] != "off" || was.crossingShare(name) == outer
	if outer != "" && is[name]["sharenfs"] == "off" && !wasShared {
		saw = fmt.Sprintf(`the NFS share of %s would also export %s through crossmnt (sharenfs = "on" enables this NFS option)`, outer, name)
	}
	if saw == "" {
		return "", nil
	}
	if data, err := x.holdsData(ctx, name); !data || err != nil {
		return "", err
	}
	return saw, nil
}

// crossingShare is a data set above the place of another, whose NFS clients reach all mounts below it; "" for none.
func (t zfsTree) crossingShare(name string) (found string) {
	for outer, set := range t {
		crosses := set["sharenfs"] == "on" || strings.Contains(set["sharenfs"], "crossmnt")
		if crosses && outer != name && t.place(name) != "" && under(t.place(name), t.place(outer)) {
			found = min(cmp.Or(found, outer), outer)
		}
	}
	return found
}

func (x *transition) checkExposure(ctx context.Context) error {
	var names, seen []string
	concerned := func(name string) bool {
		mountedInside := under(x.after.sets.place(name), x.after.sets.place(x.args.Name))
		return under(name, x.args.Name) || x.before.sets[name] == nil || mountedInside
	}
	for _, name := range lists.Filter(x.after.sets.names(), concerned) {
		saw, err := x.exposure(ctx, name)
		if err != nil {
			return err
		}
		if saw != "" && !slices.Contains(x.args.AllowExpose, name) {
			names, seen = append(names, name), append(seen, saw)
		}
	}
	if len(names) == 0 {
		return nil
	}
	r := x.Refuse(strings.Join(seen, "; "), "data that stays protected",
		"correct the properties, or set the property on the child data set with zfs set")
	return module.WithOverride(r, permit.List("allow_expose", slices.Concat(x.args.AllowExpose, names)...))
}

// warnOfHeirs names what changes by inheritance alone.
func (x *transition) warnOfHeirs() {
	name, sets := x.args.Name, x.after.sets
	for _, property := range inWriteOrder(accessDefaults) {
		heirs := lists.Filter(sets.from(name), func(heir string) bool { return heir != name && x.changes(heir, property) })
		if len(heirs) > 0 {
			x.Target.Warn(x.Node, fmt.Sprintf("%s changes for %s too", property, strings.Join(heirs, ", ")))
		}
		shared := strings.HasPrefix(property, "share") && sets[name][property] != "off"
		if shared && x.arrives(name) && !isOwn(sets[name], property) {
			x.Target.Warn(x.Node, fmt.Sprintf("%s is shared: it inherits %s=%s", name, property, sets[name][property]))
		}
	}
}
