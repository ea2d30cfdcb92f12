package siteimport

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/zclconf/go-cty/cty"
)

// osds writes the disks of a node that hold OSDs, by their names in /dev/disk/by-id.
func (w *writer) osds(node *hclwrite.Body, name string) {
	n := w.CephNodes[name]
	if n == nil {
		return
	}
	var list []cty.Value
	for _, id := range osdsOf(n) {
		disk, ok := n.DiskOf(id, "block")
		names := []string(nil)
		if ok {
			names = n.Names(disk)
		}
		if len(names) == 0 {
			w.note("the disk of osd.%d on %s has no name in /dev/disk/by-id, so the disk is omitted from the inventory", id, name)
			continue
		}
		one := map[string]cty.Value{"device": cty.StringVal(names[0])}
		for part, key := range map[string]string{"block.db": "db_device", "block.wal": "wal_device"} {
			if d, ok := n.DiskOf(id, part); ok && d != disk {
				if names := n.Names(d); len(names) > 0 {
					one[key] = cty.StringVal(names[0])
				}
			}
		}
		if class := w.chosenClass(id); class != "" {
			one["class"] = cty.StringVal(class)
		}
		list = append(list, cty.ObjectVal(one))
	}
	if len(list) > 0 {
		node.SetAttributeValue("osds", cty.TupleVal(list))
	}
}

func osdsOf(n *ceph.Node) []int {
	var ids []int
	for _, v := range n.Volumes {
		ids = lists.AppendNew(ids, v.OSD)
	}
	slices.Sort(ids)
	return ids
}

// ceph writes the cluster as one task: networks, daemons, pools and file systems.
func (w *writer) ceph() {
	if w.CephProblem != "" {
		w.note("Ceph is not imported: %s", w.CephProblem)
	}
	if w.Ceph == nil {
		return
	}
	conf := w.Ceph.Conf
	b := w.task("ceph_init", "ceph")
	if hosts := w.cephHosts(); len(hosts) < len(w.nodeNames()) {
		setList(b, "hosts", hosts)
	}
	set(b, "network", conf.PublicNetwork)
	if conf.ClusterNetwork != "" && conf.ClusterNetwork != conf.PublicNetwork {
		set(b, "cluster_network", conf.ClusterNetwork)
	}
	for _, n := range w.CephNodes {
		if release := n.Release(); n.Binary && release != "" {
			set(b, "version", release)
			break
		}
	}
	if repository := w.repository(); repository != "" {
		set(b, "repository", repository)
	}
	setList(b, "mons", conf.Daemons("mon"))
	if mgrs := w.with("mgr"); len(mgrs) > 0 {
		setList(b, "mgrs", mgrs)
	}
	if mds := w.with("mds"); len(mds) > 0 {
		setList(b, "mds", mds)
	}
	if w.Stretch != nil {
		w.stretch(b)
	} else {
		w.locations(b)
	}
	var internal []string
	for _, fs := range w.Ceph.Filesystems {
		internal = append(internal, fs.Pools()...)
	}
	for _, p := range w.Ceph.Map.Pools {
		if !strings.HasPrefix(p.Name, ".") && !slices.Contains(internal, p.Name) {
			w.pool(b, p)
		}
	}
	for _, fs := range w.Ceph.Filesystems {
		block := b.AppendNewBlock("fs", []string{fs.Name}).Body()
		w.fsScaling(block, fs)
		if s, ok := w.Ceph.Storage(fs.Name); ok && s.Type == "cephfs" {
			setBool(block, "storage", true)
		}
	}
}

func (w *writer) nodeNames() []string {
	if w.Conf == nil {
		return []string{w.First}
	}
	return w.Conf.Names()
}

// cephHosts are the nodes without those that are known to only compute.
func (w *writer) cephHosts() []string {
	return slices.DeleteFunc(w.nodeNames(), func(name string) bool {
		n := w.CephNodes[name]
		return n != nil && !n.Binary
	})
}

func (w *writer) pool(b *hclwrite.Body, p ceph.Pool) {
	name, isMetadata := strings.CutSuffix(p.Name, "-metadata")
	if data, _ := w.Ceph.Map.Pool(name + "-data"); isMetadata && data.Erasure {
		return // it is written with that
	}
	if p.Erasure {
		w.erasurePool(b, p)
		return
	}
	block := b.AppendNewBlock("pool", []string{p.Name}).Body()
	if w.Stretch == nil { // stretch mode decides on the replicas and their rule
		setInt(block, "size", p.Size)
		setInt(block, "min_size", p.MinSize)
	}
	set(block, "autoscale", p.Autoscale)
	if p.Autoscale != "on" {
		setInt(block, "pg_num", p.PGs)
	}
	for _, r := range w.Ceph.Rules {
		if r.ID == p.Rule && r.Name != "replicated_rule" && w.Stretch == nil {
			writeRule(block, r)
		}
	}
	if len(p.Applications) == 1 {
		set(block, "application", p.Applications[0])
	}
	if p.TargetRatio > 0 {
		block.SetAttributeValue("target_size_ratio", cty.NumberFloatVal(p.TargetRatio))
	}
	if s, ok := w.Ceph.Storage(p.Name); ok && s.Type == "rbd" {
		setBool(block, "storage", true)
	}
}

// with lists the nodes that have a daemon of a kind.
func (w *writer) with(kind string) []string {
	var names []string
	for _, name := range w.nodeNames() {
		node := w.CephNodes[name]
		if node == nil {
			continue
		}
		for _, d := range node.Daemons {
			if d.Kind == kind {
				names = lists.AppendNew(names, name)
			}
		}
	}
	return names
}

// repository is the one that Ceph's packages come from, if all nodes agree.
func (w *writer) repository() string {
	found := ""
	for _, n := range w.CephNodes {
		if n.Repository == "" || found != "" && found != n.Repository {
			return ""
		}
		found = n.Repository
	}
	return found
}

// writeRule names a pool's rule, and says how a new cluster makes it if a task can.
func writeRule(pool *hclwrite.Body, r ceph.Rule) {
	set(pool, "crush_rule", r.Name)
	if r.Root != "default" || r.Domain == "" {
		return
	}
	set(pool, "failure_domain", r.Domain)
	if r.Class != "" {
		set(pool, "device_class", r.Class)
	}
	if r.Per > 1 {
		setInt(pool, "copies_per_domain", r.Per)
	}
}

// chosenClass is the device class of an OSD, if any rule chooses by class.
func (w *writer) chosenClass(id int) string {
	if !slices.ContainsFunc(w.Ceph.Rules, func(r ceph.Rule) bool { return r.Class != "" }) {
		return ""
	}
	return lists.First(w.Ceph.Map.OSDs, func(o ceph.OSD) bool { return o.ID == id }).Class
}

// locations writes the buckets of the hosts, for the first pool that spreads its copies over such buckets.
func (w *writer) locations(b *hclwrite.Body) {
	for _, p := range w.Ceph.Map.Pools {
		kind := w.Ceph.RuleOf(p).Domain
		buckets := map[string]cty.Value{}
		for _, o := range w.Ceph.Map.OSDs {
			if kind != "host" && o.Above[kind] != "" {
				buckets[o.Host] = cty.StringVal(o.Above[kind])
			}
		}
		if len(buckets) > 0 {
			writeCrush(b, kind, buckets)
			return
		}
	}
}

func writeCrush(b *hclwrite.Body, kind string, buckets map[string]cty.Value) {
	crush := b.AppendNewBlock("crush", nil).Body()
	set(crush, "kind", kind)
	crush.SetAttributeValue("locations", cty.ObjectVal(buckets))
}

// stretch writes the locations of the hosts and of the monitors, and the tie-breaker.
func (w *writer) stretch(b *hclwrite.Body) {
	s, buckets := w.Stretch, map[string]cty.Value{}
	for _, name := range w.nodeNames() {
		if room := cmp.Or(w.Ceph.Map.Under(name, s.Kind), s.Locations[name]); room != "" {
			buckets[name] = cty.StringVal(room)
		}
	}
	writeCrush(b, s.Kind, buckets)
	if !slices.Contains(w.nodeNames(), s.Tiebreaker) {
		w.note("Ceph's stretch mode is not imported, because its tie-breaker %s does not have the name of a cluster node", s.Tiebreaker)
		return
	}
	set(b.AppendNewBlock("stretch", nil).Body(), "tiebreaker", s.Tiebreaker)
}

// erasurePool writes a pair of pools as pveceph makes it.
func (w *writer) erasurePool(b *hclwrite.Body, data ceph.Pool) {
	name, isData := strings.CutSuffix(data.Name, "-data")
	metadata, paired := w.Ceph.Map.Pool(name + "-metadata")
	profile := w.Ceph.Map.Profiles[data.Profile]
	k, _ := strconv.Atoi(profile["k"]) // 0 if it is not known
	m, _ := strconv.Atoi(profile["m"])
	if !isData || !paired || k*m == 0 {
		w.note("pool %s is not imported, because its erasure coding differs from the layout that pveceph creates", data.Name)
		return
	}
	block := b.AppendNewBlock("pool", []string{name}).Body()
	setInt(block, "size", metadata.Size)
	setInt(block, "min_size", metadata.MinSize)
	if data.Autoscale == metadata.Autoscale {
		set(block, "autoscale", data.Autoscale)
	}
	if data.Autoscale != "on" {
		setInt(block, "pg_num", data.PGs)
	}
	code := block.AppendNewBlock("erasure_coding", nil).Body()
	setInt(code, "k", k)
	setInt(code, "m", m)
	if class := profile["crush-device-class"]; class != "" {
		set(code, "device_class", class)
	}
	if domain := profile["crush-failure-domain"]; domain != "" {
		set(code, "failure_domain", domain)
	}
}

// fsScaling writes how the pools of a file system scale, if they agree and a new one would differ.
func (w *writer) fsScaling(block *hclwrite.Body, fs ceph.Filesystem) {
	metadata, _ := w.Ceph.Map.Pool(fs.Metadata)
	data, found := w.Ceph.Map.Pool(fs.Name + "_data")
	if found && data.Autoscale == metadata.Autoscale && data.Autoscale != "on" {
		set(block, "autoscale", data.Autoscale)
		setInt(block, "pg_num", data.PGs)
	}
}
