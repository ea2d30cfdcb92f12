package storage

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// destroyScript takes a data set, "together" if its snapshots can go in one step, and the name and mount point of all
// that it must unmount. It exits with nothingDestroyed if it has put everything back.
//
//go:embed zfs_destroy.sh
var destroyScript string

const nothingDestroyed = 75

// snapshots lists the data sets of a removal that have snapshots, and the snapshots that have holds.
func (x *transition) snapshots(ctx context.Context) (owners, held []string, err error) {
	if x.now.sets[x.args.Name] == nil {
		return nil, nil, nil
	}
	rows, err := zfs(ctx, x.Session, "list", "-Hp", "-r", "-t", "snapshot", "-o", "name,userrefs", x.args.Name)
	for _, row := range rows {
		owner, _, _ := strings.Cut(row[0], "@")
		if x.before.sets[owner] == nil {
			continue
		}
		owners = lists.AppendNew(owners, owner)
		if zfsBytes(row[len(row)-1]) > 0 {
			held = append(held, row[0])
		}
	}
	return owners, held, err
}

// hasClones reports whether a data set descends from a snapshot at or below top.
func (t zfsTree) hasClones(top string) bool {
	return slices.ContainsFunc(t.names(), func(name string) bool {
		origin, _, _ := strings.Cut(t[name]["origin"], "@")
		return under(origin, top)
	})
}

// checkLoss refuses a removal unless its task names all that is lost, and ZFS can finish it.
func (x *transition) checkLoss(ctx context.Context) error {
	top := x.args.Name
	owners, held, err := x.snapshots(ctx)
	if err != nil {
		return err
	}
	data, err := x.holdsData(ctx, top)
	if err != nil {
		return err
	}
	lost := lists.Filter(x.before.sets.from(top), func(name string) bool {
		return name != top || data || slices.Contains(owners, top)
	})
	if !lists.ContainsAll(x.args.AllowDestroy, lost) {
		r := x.Refuse("the removal would destroy the contents of "+strings.Join(lost, ", "), "no files, snapshots or children",
			"move the data away first, and remove the child data sets in an earlier task")
		r.Look = "zfs list -r -t all " + top
		return module.WithOverride(r, permit.List("allow_destroy", lost...))
	}
	if len(held) > 0 { // the dry run overlooks them
		r := x.Refuse("there is a hold on "+strings.Join(held, ", "), "snapshots without holds",
			"if the hold is no longer needed: zfs release TAG "+held[0])
		r.Look = "zfs holds " + held[0]
		return x.unlessEarlier(0, r)
	}
	clonesGoFirst := x.now.sets.hasClones(top) && !x.after.sets.hasClones(top)
	if clonesGoFirst || x.now.sets[top] == nil {
		return nil
	}
	_, said, err := dryRun(ctx, x.Session, "destroy", "-n", "-r", top)
	if err != nil || said == "" {
		return err
	}
	r := x.Refuse("ZFS reports: "+said, "a removal that can finish",
		"remove each clone first, or make it independent with zfs promote")
	r.Look = "zfs list -o name,origin"
	return x.unlessEarlier(0, r)
}

func destroyDataset(ctx context.Context, s *reconcile.Session, name string) error {
	x, err := foresee(ctx, s, datasetArgs{Name: name}, module.Delete, nil)
	if err != nil {
		return module.Untouched(err)
	}
	owners, _, err := x.snapshots(ctx)
	if err != nil {
		return module.Untouched(err)
	}
	sets, order := x.now.sets, "together"
	onlyOwnClones := sets.hasClones(name) && !x.after.sets.hasClones(name)
	if len(owners) == 0 || onlyOwnClones {
		order = "singly"
	}
	c := transport.Command{
		Script: "# destroy a data set\n" + busyFunctions + destroyScript, Argv: []string{name, order},
		Mutates: true, Timeout: zfsWriteTimeout,
	}
	slices.SortFunc(x.unmounted, func(a, b string) int { return cmp.Compare(sets[b][mountedAt], sets[a][mountedAt]) })
	for _, inner := range x.unmounted {
		c.Argv = append(c.Argv, inner, sets[inner][mountedAt])
	}
	r, err := s.Conn.Run(ctx, c)
	if err == nil && r.Exit == nothingDestroyed {
		return module.Untouched(errors.New(strings.TrimSpace(string(r.Stderr))))
	}
	return cmp.Or(err, r.Err(c))
}
