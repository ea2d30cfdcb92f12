package storage

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/precheck"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed storage.md
var storageDoc string

type storageOut struct {
	ID       string   `hcl:"id" doc:"The name of the storage."`
	Type     string   `hcl:"type" doc:"The storage type."`
	Path     string   `hcl:"path" doc:"Directory; empty for block storages."`
	Content  []string `hcl:"content" doc:"The allowed content types."`
	Nodes    []string `hcl:"nodes" doc:"The nodes that may use the storage."`
	ActiveOn []string `hcl:"active_on" doc:"Nodes that reported the storage as active in the last five minutes."`
	Total    int64    `hcl:"total" doc:"Size in bytes on the first active node."`
	Used     int64    `hcl:"used" doc:"The used space in bytes."`
}

func storageModule() module.Module {
	m := module.Define(module.Spec{
		Name: "storage", Summary: "Add a storage such as NFS, CIFS, iSCSI or PBS, and verify that nodes can use it", Doc: storageDoc, Scope: module.PerCluster,
	}, module.Funcs[storageArgs, storageOut]{
		Probes: storageProbes,
		Plan:   planStorage,
		Read:   readStorage,
	})
	return reconcile.Listed(m, storageArgs.declares, listStorages)
}

// storageProbes adds the reads that show whether the task's settings are in effect.
func storageProbes(t module.Target, a storageArgs) []module.Probe {
	list := probes(t)
	if t.Cluster() == nil || a.Ensure == "absent" {
		return list
	}
	if probe, declared := a.namespaceProbe(t); declared {
		list = append(list, probe)
	}
	if a.declaresMountOptions() {
		for _, node := range t.Cluster().Nodes {
			list = append(list, module.Probe{Host: node, Command: listMounts})
		}
	}
	return list
}

// ValidateTask checks the task's name where it is that of the storage.
func (a *storageArgs) ValidateTask(name string) error {
	if a.ID != "" {
		return nil
	}
	return storage.CheckID(name)
}

func (a *storageArgs) named(t module.Target) error {
	if a.ID == "" {
		a.ID = t.Task()
	}
	return storage.CheckID(a.ID)
}

func gateOf(id string) string { return "storage " + id }

func planStorage(ctx context.Context, t module.Target, a storageArgs) ([]module.Change, error) {
	if err := a.named(t); err != nil {
		return nil, err
	}
	w, err := look(ctx, t, gateOf(a.ID))
	if err != nil {
		return nil, err
	}
	have, _ := w.Storage(a.ID)
	if a.Type == "" && a.Ensure != "absent" {
		if err := a.adopt(have, forecast.Of(t)); err != nil {
			return nil, err
		}
	}
	w.claim(t, a)
	changes, err := w.planEntry(ctx, t, a)
	if err != nil {
		return nil, err
	}
	if err := w.guardKey(t, a, changes); err != nil {
		return nil, err
	}
	return changes, nil
}

// planEntry plans the change of storage.cfg. There is at most one.
func (w *world) planEntry(ctx context.Context, t module.Target, a storageArgs) (changes []module.Change, err error) {
	have, there := w.Storage(a.ID)
	if a.Ensure == "absent" {
		return w.planRemoval(a, have, there)
	}
	unjoined := func(node string) bool {
		return t.Memory().SetbackLog().SkipsNode(node) && !slices.Contains(w.Nodes, node)
	}
	if joined := slices.DeleteFunc(slices.Clone(a.Nodes), unjoined); len(joined) > 0 { // a later run adds the others
		a.Nodes = joined
	}
	if refusal := w.checkNodes(a); refusal != nil {
		return nil, module.Refusals{refusal}
	}
	w.forecast = cmp.Or(w.Coming, awaited(forecast.Of(t), a))
	actor := w.Actor(a.Nodes)
	prunes := cmp.Or(a.wanted()[prune], keepAll) != keepAll || slices.Contains(a.Remove, prune)
	if have.Values[prune] == keepAll && prunes {
		if yes, err := held.Back(ctx, t, "the pruning of storage "+a.ID, held.Backups(a.ID)); err != nil {
			return nil, err
		} else if yes {
			a.PruneBackups, a.Options = "", maps.Clone(a.Options)
			delete(a.Options, prune)
			a.Remove = slices.DeleteFunc(slices.Clone(a.Remove), func(option string) bool { return option == prune })
		}
	}
	diffs := storage.Compare(have, a.wanted(), a.Remove)
	if refusals := slices.Concat(w.checkVersions(a.ID, actor, diffs), w.checkAllNodes(a, have), w.checkChains(have, diffs)); len(refusals) > 0 {
		return nil, refusals
	}
	if refusal := w.checkBlockSize(a, actor, diffs); refusal != nil {
		return nil, module.Refusals{refusal}
	}
	if err := w.checkPath(ctx, t, a, have, diffs); err != nil {
		return nil, err
	}
	if !there {
		if err := w.checkPool(ctx, t, a, actor); err != nil {
			return nil, err
		}
		params := precheck.Params(a.wanted(), nil)
		params["storage"], params["type"] = []string{a.ID}, []string{a.Type}
		precheck.Ask(t, precheck.Post(actor, gateOf(a.ID), "/storage", params))
		changes = w.planCreation(a, actor)
		return changes, w.declarePruning(ctx, t, a.ID, &changes[0])
	}
	if _, diffs := cutAddress(have.Type, diffs); len(diffs) > 0 {
		write := precheck.Put(actor, gateOf(a.ID), api.Join("/storage", a.ID), precheck.Params(split(diffs)))
		write.Type = have.Type
		precheck.Ask(t, write)
	}
	if refusal := w.fixed(a, have, diffs); refusal != nil {
		return nil, module.Refusals{refusal}
	}
	stale, err := w.staleSecrets(ctx, t, actor, a)
	if err != nil {
		return nil, err
	}
	if err := w.checkUsers(ctx, t, a, have, diffs); err != nil {
		return nil, err
	}
	changing := len(diffs)+len(stale) > 0
	w.warnSilent(ctx, t, a, have, w.Nodes, changing)
	if changing {
		changes = w.planUpdate(a, have, actor, diffs, stale)
		return changes, w.declarePruning(ctx, t, a.ID, &changes[0])
	}
	if !have.Is("disable") {
		w.reportNamespace(ctx, t, a)
		if a.declaresMountOptions() {
			w.reportOldMounts(ctx, t, have)
		}
	}
	return nil, nil
}

// adopt gives a task without a type that of the storage which it changes.
func (a *storageArgs) adopt(have config.Section, earlier forecast.Earlier) error {
	r := &module.Refusal{Gate: gateOf(a.ID), Look: "cat /etc/pve/storage.cfg"}
	if a.Type = have.Type; a.Type == "" || earlier.Storage(a.ID) == module.Delete {
		r.Saw, r.Fix = "there is no storage "+a.ID+", and the task has no type", "set the \"type\" argument, or correct the storage name"
		return r
	}
	if err := a.check(); err != nil {
		r.Saw, r.Fix = err.Error(), "correct the task"
		return r
	}
	return nil
}

// awaited says which earlier task makes what a storage lies on; "" if none does.
func awaited(earlier forecast.Earlier, a storageArgs) string {
	pool, _, _ := strings.Cut(a.Pool, "/")
	for _, disks := range forecast.Each[forecast.Disks](earlier) {
		if disks.Pool != "" && (a.Type == "zfspool" && disks.Pool == pool || a.Type == "lvmthin" && disks.Pool == a.VGName) {
			return "an earlier task creates the pool " + disks.Pool
		}
	}
	return ""
}

// poolNames prints the imported ZFS pools, and the labels of the disks: Proxmox VE imports a pool that it finds there.
var poolNames = transport.Command{Script: "zpool list -H -o name && lsblk -n -l -o LABEL", Timeout: time.Minute}

// checkPool refuses a new storage on a ZFS pool that the node which activates it lacks.
func (w *world) checkPool(ctx context.Context, t module.Target, a storageArgs, actor string) error {
	if a.Type != "zfspool" || w.forecast != "" || a.Disable != nil && *a.Disable || t.Situation().Comparing ||
		len(a.Nodes) > 0 && !slices.Contains(a.Nodes, actor) {
		return nil
	}
	r, err := members.Try(ctx, t, actor, poolNames)
	pool, _, _ := strings.Cut(a.Pool, "/")
	if err != nil || r.Exit != 0 || slices.Contains(strings.Fields(string(r.Stdout)), pool) {
		return err // without an answer of ZFS, pvesm decides
	}
	const effects = forecast.Opaque | forecast.Devices
	if earlier := forecast.Of(t); earlier.Awaits(effects|forecast.Storages) || earlier.Some(func(c forecast.Change) bool {
		_, otherPool := forecast.Value[forecast.Disks](c)
		s, _ := forecast.Value[forecast.Storage](c)
		return c.Does(effects) && !otherPool || s.Options["type"] == "iscsi" || s.Options["type"] == "nvmeof"
	}) {
		w.forecast = "an earlier task may create the pool " + pool
		return nil
	}
	return &module.Refusal{
		Host: actor, Gate: gateOf(a.ID), Saw: "there is no ZFS pool " + pool, Look: "zpool list; zpool import",
		Fix: "correct the \"pool\" or \"nodes\" argument, or create the pool with an earlier local_disk task",
	}
}

// checkNodes refuses names that are no nodes of the cluster.
func (w *world) checkNodes(a storageArgs) *module.Refusal {
	for _, name := range a.Nodes {
		if !slices.Contains(w.Nodes, name) {
			return &module.Refusal{
				Gate: gateOf(a.ID), Saw: fmt.Sprintf("%q is not a node of the cluster, which has %s", name, strings.Join(w.Nodes, ", ")), Want: "nodes of the cluster",
				Look: "pvecm nodes", Fix: "correct the \"nodes\" argument, or join the node first",
			}
		}
	}
	return nil
}

func (w *world) planCreation(a storageArgs, actor string) []module.Change {
	shown := map[string]any{"type": a.Type}
	for option, value := range a.wanted() {
		shown[option] = value
	}
	for option := range a.secrets() {
		shown[option] = "(secret)"
	}
	impact := module.Impact{Access: []string{"prune*"}}
	if a.Base != "" { // Proxmox VE creates the volume group on it
		impact.Disks = []string{"storage " + a.ID + ": " + a.Base}
	}
	return []module.Change{{
		ID: "storage/" + a.ID, Host: actor, Action: module.Create, Summary: fmt.Sprintf("add storage %s (%s)", a.ID, describe(a)), After: shown, Predicted: w.forecast,
		Intent: forecast.Storage{ID: a.ID, Options: forecast.Fields{"type": a.Type}.Over(a.wanted())},
		Impact: impact,
		Apply:  func(ctx context.Context, t module.Target) error { return create(ctx, t, actor, a, w.keyWork(a)) },
	}}
}

// describe is a storage's type and what it lies on, for people.
func describe(a storageArgs) string {
	b, _ := a.Backend()
	switch {
	case b.Server != "":
		return a.Type + " " + b.Server + ":" + b.Name
	case a.Path != "":
		return a.Type + " " + a.Path
	}
	if name := b.Pool + b.Group; name != "" {
		return a.Type + " " + name
	}
	return a.Type
}

func (w *world) planUpdate(a storageArgs, have config.Section, actor string, diffs []storage.Difference, stale []string) []module.Change {
	before, after := shownDifferences(diffs)
	for _, option := range stale {
		before[option], after[option] = "(another secret)", "(secret)"
	}
	key := w.keyWork(a)
	if key.writes && key.stored == "" {
		before[key.option] = "(no key)"
	}
	var impact module.Impact
	notice := cmp.Or(remountNotice(have, diffs, stale), ownerNotice(have, withDifferences(have, diffs)))
	if notice != "" {
		impact.Warnings = []string{notice}
	}
	impact.Switch("storage "+a.ID, before["disable"] != "1", after["disable"] != "1")
	return []module.Change{{
		ID: "storage/" + a.ID, Host: actor, Action: module.Update, Summary: fmt.Sprintf("change %s of storage %s", optionsOf(diffs, stale), a.ID),
		Intent: forecast.Storage{ID: a.ID, Options: fieldsAfter(diffs)},
		Before: before, After: after, Predicted: w.forecast, Impact: impact,
		Apply: func(ctx context.Context, t module.Target) error {
			err := entryUpdate{actor, diffs, stale, key}.apply(ctx, t, a)
			if err == nil && notice != "" {
				t.Warn("", notice)
			}
			return err
		},
	}}
}

func shownDifferences(diffs []storage.Difference) (before, after map[string]any) {
	before, after = map[string]any{}, map[string]any{}
	for _, d := range diffs {
		if d.Have != "" {
			before[d.Option] = d.Have
		}
		if d.Want != "" {
			after[d.Option] = d.Want
		}
	}
	return before, after
}

func optionsOf(diffs []storage.Difference, more []string) string {
	options := lists.Map(diffs, func(d storage.Difference) string { return d.Option })
	return strings.Join(append(options, more...), ", ")
}

// fixed refuses what Proxmox cannot change: the type, and what a storage was made with.
func (w *world) fixed(a storageArgs, have config.Section, diffs []storage.Difference) *module.Refusal {
	address, diffs := cutAddress(have.Type, diffs)
	if address.Want != "" && !isServer(address.Want) {
		return &module.Refusal{
			Gate: gateOf(a.ID), Saw: fmt.Sprintf("%q is not a valid server", address.Want),
			Want: "a host name or an IP address, without a port", Fix: "correct the \"server\" argument",
		}
	}
	var saw, want []string
	if have.Type != a.Type {
		saw, want = append(saw, "its type is "+have.Type), append(want, "type "+a.Type)
	} else {
		for _, d := range diffs {
			if d.Fixed {
				saw, want = append(saw, fmt.Sprintf("%s is %s", d.Option, orNothing(d.Have))), append(want, fmt.Sprintf("%s %s", d.Option, d.Want))
			}
		}
	}
	if len(saw) == 0 {
		return nil
	}
	fix := fmt.Sprintf("Proxmox VE cannot change this setting. Remove the entry with ensure = \"absent\", which keeps the data, "+
		"and add the storage again. Alternatively, use a name other than %s", a.ID)
	users := w.usersOf(a.ID)
	saw = append(saw, users...)
	switch {
	case len(storage.References(w.Drives, a.ID)) > 0:
		fix = "Proxmox VE cannot change this setting, and guests use the storage: add a storage with another name, and move the guests' disks there"
	case len(users) > 0:
		fix = "Proxmox VE cannot change this setting, and the storage is in use: use another name, and update the jobs and storages that refer to the old name"
	case w.keyWork(storageArgs{ID: a.ID, Ensure: "absent"}).loses:
		fix = "Proxmox VE cannot change this setting, and removing the storage would delete its key: use another name"
	case a.ID == "local":
		fix = "Proxmox VE can neither change this setting nor remove the storage: use another name"
	}
	return &module.Refusal{
		Gate: gateOf(a.ID), Saw: strings.Join(saw, "; "), Want: strings.Join(want, ", "), Look: "pvesh get /storage/" + a.ID, Fix: fix,
	}
}

func orNothing(text string) string { return cmp.Or(text, "not set") }

// planRemoval takes an entry away, unless somebody needs it.
func (w *world) planRemoval(a storageArgs, have config.Section, there bool) ([]module.Change, error) {
	if a.ID == "local" {
		return nil, module.Refusals{{Gate: "remove storage local", Saw: "Proxmox VE recreates the storage \"local\" whenever it reads storage.cfg",
			Want: "another storage", Fix: "set disable = true, or change the storage's content types"}}
	}
	if !there {
		return nil, nil
	}
	if refusal := w.needed(a.ID); refusal != nil {
		return nil, module.Refusals{refusal}
	}
	actor := w.Actor(storage.NodesOf(have, w.Nodes))
	return []module.Change{{
		ID: "storage/" + a.ID, Host: actor, Action: module.Delete, Summary: fmt.Sprintf("remove the entry of storage %s (%s); its data is kept", a.ID, have.Type),
		Intent: forecast.Storage{ID: a.ID},
		Before: have.Values, Predicted: w.Coming,
		Apply: func(ctx context.Context, t module.Target) error { return remove(ctx, t, actor, a, w.keyWork(a)) },
	}}, nil
}

// usersOf says which guests, other storages and backup jobs name a storage.
func (w *world) usersOf(id string) (saw []string) {
	if users := storage.References(w.Drives, id); len(users) > 0 {
		saw = append(saw, "used by "+humanize.Few(lists.Map(users, storage.Reference.String), 5))
	}
	for _, other := range w.Storages {
		if strings.HasPrefix(other.Values["base"], id+":") {
			saw = append(saw, "base of storage "+other.ID)
		}
	}
	for _, job := range w.Backups {
		if job.Values["storage"] == id {
			saw = append(saw, "backup job "+job.ID+" writes to it")
		}
	}
	return saw
}

// needed refuses to remove a storage that has users: Proxmox checks only for other storages.
func (w *world) needed(id string) *module.Refusal {
	saw := w.usersOf(id)
	if len(saw) == 0 {
		return nil
	}
	return &module.Refusal{
		Gate: "remove storage " + id, Saw: strings.Join(saw, "; "), Want: "a storage that nothing refers to", Look: fmt.Sprintf("grep -r %s: /etc/pve/nodes/*/qemu-server /etc/pve/nodes/*/lxc", id),
		Fix: "first move the disks, eject the images and change the jobs that use the storage",
	}
}

func readStorage(ctx context.Context, t module.Target, a storageArgs) (storageOut, error) {
	if err := a.named(t); err != nil {
		return storageOut{}, err
	}
	w, err := look(ctx, t, gateOf(a.ID))
	if err != nil {
		return storageOut{}, err
	}
	s, there := w.Storage(a.ID)
	out := storageOut{ID: a.ID, Content: []string{}, Nodes: []string{}, ActiveOn: []string{}}
	if !there {
		return out, nil
	}
	out.Type, out.Path, out.Content, out.Nodes = s.Type, s.Values["path"], storage.Content(s), storage.NodesOf(s, w.Nodes)
	if out.Path == "" && slices.Contains([]string{"nfs", "cifs", "cephfs"}, s.Type) {
		out.Path = "/mnt/pve/" + s.ID
	}
	for _, node := range out.Nodes {
		if row, told := w.Rows[node][a.ID]; told {
			if len(out.ActiveOn) == 0 {
				out.Total, out.Used = row.Total, row.Used
			}
			out.ActiveOn = append(out.ActiveOn, node)
		}
	}
	return out, nil
}
