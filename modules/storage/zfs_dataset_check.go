package storage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// under reports whether a data set is top, or lies below it.
func under(name, top string) bool { return strings.HasPrefix(name+"/", top+"/") }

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
	if have := step.Have; !step.Want.Absent && have["mounted"] == "no" && have["canmount"] == "on" && path.IsAbs(have["mountpoint"]) {
		finding.Report(s.Target, finding.Finding{
			Subject: "data set " + a.Name, Host: s.Node, State: finding.Stopped,
			Text: "data set " + a.Name + " is not mounted", Fix: "zfs mount -l " + a.Name + " mounts it, or says why not",
		})
	}
	pool, _, below := strings.Cut(a.Name, "/")
	switch {
	case step.Action == "":
		return nil
	case step.Action == module.Delete && (!below || under(a.Name, "rpool/ROOT")):
		return s.Refuse("it is a pool, or holds the system", "a data set that may be destroyed", "correct name")
	case step.Action == module.Delete:
		return checkDestroy(ctx, s, a, all)
	case all[pool] == nil:
		coming := awaited(earlier, storageArgs{Type: zfsPool, Pool: pool})
		if coming == "" && !earlier.Some(func(c forecast.Change) bool { _, other := forecast.Value[forecast.Disks](c); return other }) {
			coming = earlier.MayBring(forecast.Devices, "the pool "+pool)
		}
		if s.Forecast = cmp.Or(coming, earlier.MayBring(0, "the pool "+pool)); s.Forecast != "" {
			return nil
		}
		r := s.Refuse("there is no ZFS pool "+pool+"."+diag.DidYouMean(pool, slices.Sorted(maps.Keys(all))), "a pool",
			"correct name or hosts, or create the pool with an earlier local_disk task")
		r.Look = "zpool list; zpool import"
		return r
	}
	if err := checkProperties(ctx, s, pool, step); err != nil {
		return err
	}
	return checkMountPoint(ctx, s, a, all, step)
}

// checkProperties refuses what cannot be changed, and has ZFS judge the rest in the dry run of a creation.
func checkProperties(ctx context.Context, s *reconcile.Session, pool string, step reconcile.Step) error {
	values := maps.Clone(step.Want.Values)
	for _, d := range step.Diffs {
		_, fixed := zfsFixed[d.Name]
		switch {
		case fixed || d.Name == "volsize" && d.Have == "":
			return s.Refuse(fmt.Sprintf("%s is %s, and cannot be changed after creation", d.Name, cmp.Or(d.Have, "not set")),
				d.Name+" "+d.Want, "declare the present value, or copy the data to a new data set")
		case d.Name == "volsize" && zfsBytes(d.Want) < zfsBytes(d.Have):
			return s.Refuse("the volume has "+d.Have+" bytes, and would lose its end", "a volume that does not shrink", "correct volsize")
		}
	}
	if step.Have["type"] == "volume" {
		values["volsize"] = cmp.Or(values["volsize"], step.Have["volsize"])
	}
	if len(values) == 0 {
		return nil
	}
	r, err := s.Conn.Run(ctx, transport.Command{Argv: slices.Concat([]string{"zfs"}, createArgs(values), []string{"-n", pool + "/pxrun"})})
	if err != nil || r.Exit == 0 {
		return err
	}
	said, _, _ := strings.Cut(strings.TrimSpace(string(r.Stderr)), "\n")
	_, said, _ = strings.Cut(said, "': ")
	return s.Refuse("ZFS says: "+cmp.Or(said, string(r.Stderr)), "valid properties", "correct properties: man zfsprops lists them")
}

// holdsFiles reports whether a directory has more than empty directories.
func holdsFiles(ctx context.Context, s *reconcile.Session, dir string) (bool, error) {
	const script = `[ -d "$1" ] || exit 0; { find "$1" -xdev ! -type d || echo unreadable; } | head -n 1`
	out, err := s.Run(ctx, transport.Command{Script: script, Argv: []string{dir}})
	return out != "", err
}

// checkMountPoint refuses to hide files under a new mount, and to take a mount away from its users.
func checkMountPoint(ctx context.Context, s *reconcile.Session, a datasetArgs, all object.Objects, step reconcile.Step) error {
	want, was := step.Want.Values, step.Have["mountpoint"]
	point := want["mountpoint"]
	if step.Action == module.Update && !slices.ContainsFunc(step.Diffs, func(d object.Difference) bool { return d.Name == "mountpoint" }) {
		return nil
	}
	for at := path.Dir(a.Name); point == "" && at != "."; at = path.Dir(at) {
		if point = cmp.Or(plannedProperty(s, at, "mountpoint"), all[at]["mountpoint"]); point != "" {
			point = path.Join(point, a.Name[len(at):])
		}
	}
	if point == was {
		return nil
	}
	if err := checkUsers(ctx, s, a, nil, was); err != nil {
		return err
	}
	if !path.IsAbs(point) || want["volsize"] != "" || want["overlay"] == "on" || cmp.Or(want["canmount"], "on") != "on" ||
		all[a.Name] != nil && step.Have == nil {
		return nil
	}
	hides, err := holdsFiles(ctx, s, point)
	if err != nil || !hides {
		return err
	}
	r := s.Refuse(point+" has files, which the data set would hide", "an empty mount point", "move them away, or choose another mountpoint")
	permit.Offer(r, permit.Map("properties", "overlay", "on"))
	return r
}

// checkDestroy refuses unless the task names all that is lost.
func checkDestroy(ctx context.Context, s *reconcile.Session, a datasetArgs, all object.Objects) error {
	rows, err := zfs(ctx, s, "list", "-H", "-r", "-t", "filesystem,volume,snapshot", "-o", "name,mounted", a.Name)
	if err != nil {
		return err
	}
	var lost, points []string
	for _, row := range rows {
		name, _, snapshot := strings.Cut(row[0], "@")
		if c := s.Planned(datasets, name); c != nil && c.Action == module.Delete {
			continue
		}
		point, data := all[name]["mountpoint"], true
		if !snapshot && name == a.Name && row[len(row)-1] == "yes" && path.IsAbs(point) {
			if data, err = holdsFiles(ctx, s, point); err != nil {
				return err
			}
		}
		if points = append(points, point); data && !slices.Contains(lost, name) {
			lost = append(lost, name)
		}
	}
	text, err := s.Run(ctx, transport.Command{Script: `[ -e /etc/pve/storage.cfg ] || exit 0; timeout 10 cat /etc/pve/storage.cfg`})
	if err != nil {
		return err
	}
	storages, _ := config.ParseSections([]byte(text)) // Proxmox VE skips the same lines
	if err := checkUsers(ctx, s, a, storages, slices.Compact(points)...); err != nil {
		return err
	}
	if !slices.ContainsFunc(lost, func(name string) bool { return !slices.Contains(a.AllowDestroy, name) }) {
		return nil
	}
	r := s.Refuse("that would destroy what is in "+strings.Join(lost, ", "), "no files, snapshots or children",
		"move the data away first, and remove children in an earlier task")
	r.Look = "zfs list -r -t all " + a.Name
	permit.Offer(r, permit.List("allow_destroy", lost...))
	return r
}

// checkUsers refuses if one of the storages has its volumes in the data set, or if something needs a mount point.
func checkUsers(ctx context.Context, s *reconcile.Session, a datasetArgs, storages []config.Section, points ...string) error {
	all, err := s.List(ctx, datasets)
	if err != nil {
		return err
	}
	users := map[string]string{}
	for _, st := range storages {
		pool, nodes := st.Values["pool"], config.SplitList(st.Values["nodes"])
		if st.Type == zfsPool && (len(nodes) == 0 || slices.Contains(nodes, s.Node)) &&
			(under(pool, a.Name) || pool == path.Dir(a.Name) && notOurs.MatchString(a.Name)) {
			users["storage "+st.ID] = "storage " + st.ID + " has its volumes in " + pool
		}
	}
	for _, point := range slices.DeleteFunc(points, func(point string) bool { return !path.IsAbs(point) }) {
		host, err := inuse.Read(ctx, s.Target, s.Node, point)
		if err != nil {
			return err
		}
		for _, u := range host.OfMount(point) {
			users[u.Name] = u.Saw
		}
	}
	for name, child := range all {
		if under(name, a.Name) { // ZFS unmounts these itself
			delete(users, "mount "+child["mountpoint"])
		}
	}
	earlier := forecast.Of(s.Target)
	maps.DeleteFunc(users, func(name, _ string) bool {
		kind, id, _ := strings.Cut(name, " ")
		if kind == "storage" && earlier.Storage(id) != "" || kind == "guest" && earlier.Changes("guest/"+id) {
			s.Forecast = "an earlier task changes " + name
			return true
		}
		return slices.Contains(a.AllowInUse, name)
	})
	if len(users) == 0 {
		return nil
	}
	r := s.Refuse(strings.Join(slices.Sorted(maps.Values(users)), "; "), "a data set that nothing uses", "end these uses with earlier tasks")
	permit.Offer(r, permit.List("allow_in_use", slices.Sorted(maps.Keys(users))...))
	return r
}
