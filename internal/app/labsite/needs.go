package labsite

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/runbooks"
)

// Kinds of things that tasks name.
const (
	aBridge   = "bridge"
	aStorage  = "storage"
	aVolume   = "volume"
	aPath     = "path"
	aDevice   = "device"
	aPCI      = "PCI"
	aUSB      = "USB"
	aTemplate = "template"
	aPool     = "pool"
	aTree     = "tree" // a path with all below it
	aDataset  = "data set"
	aDiskPool = "storage-pool"
	// The kinds of mappings start with the name of their file.
	aPCIMapping = "pci-mapping"
	aUSBMapping = "usb-mapping"
	aDirMapping = "directory-mapping"
)

// reference says that the arguments of some modules name a kind of thing. The name is the last group of form, or the whole value.
type reference struct {
	modules  string
	argument *lazy.Regexp
	kind     string
	form     *lazy.Regexp
}

const guests = "vm container"

var (
	re       = lazy.Compile
	anything = re(`.+`)
	absolute = re(`^(?:path=)?(/[^, ]+)`)
	mapped   = re(`(?:mapping|dirid)=([\w-]+)`)
)

// uses are the arguments whose thing a node needs.
var uses = []reference{
	{guests + " image backup_job move_disk restore_drill storage", re(`(^|\.|image_)storage$`), aStorage, anything},
	{guests, re(`^nic\.bridge$`), aBridge, anything},
	{guests, re(`(^|\.)image$|^cloud_init\.snippets\.|^options\.(hookscript|cicustom)$`), aVolume, re(`[\w.-]+:(?:iso|vztmpl|import|snippets)/[^,/]+`)},
	{"container", re(`^mount\.volume$|^lxc\.(lxc\.)?mount\.entry$`), aPath, absolute},
	{guests, re(`^disk\.volume$|^options\.(dev|serial|parallel)\d+$|^device\.path$`), aDevice, absolute},
	{"mapping_dir", re(`^path$`), aPath, absolute},
	{"mapping_usb", re(`^(id|path)$`), aUSB, anything},
	{"vm mapping_pci", re(`^options\.hostpci\d+$|^path$`), aPCI, re(`(?i)(?:^|[=;])((?:[0-9a-f]{4}:)?[0-9a-f]{2}:[0-9a-f]{2}(?:\.\d)?)`)},
	{"vm", re(`^options\.hostpci\d+$`), aPCIMapping, mapped},
	{"vm", re(`^options\.usb\d+$`), aUSBMapping, mapped},
	{"vm", re(`^options\.virtiofs\d+$`), aDirMapping, mapped},
	{"zfs_dataset", re(`^name$`), aDataset, anything},
	{"command script", re(`^script$`), aDataset, re(`(?m)\bzfs create [^;&|\n]*?\s?([A-Za-z][\w.:-]*/[\w./:-]+) *(?:$|[;&|])`)},
	{guests, re(`^clone$`), aTemplate, re(`^[1-9]\d+$`)},
	{guests, re(`^pool$`), aPool, anything},
}

// makes are the arguments whose thing a task makes. A task's label counts as its argument "label", and the text
// of a command as "script".
var makes = []reference{
	{"storage local_disk ceph_pool ceph_fs ceph_init", re(`^(label|id)$|(^|\.)name$|^storage$`), aStorage, anything},
	{"local_disk", re(`^pool$`), aStorage, anything},
	{"network", re(`^bridge\.name$`), aBridge, anything},
	{"api_object", re(`^path$`), aBridge, re(`^/cluster/sdn/vnets/([^/]+)$`)},
	{"api_object", re(`^path$`), aStorage, re(`^/storage/([^/]+)$`)},
	{"api_object", re(`^path$`), aPool, re(`^/pools/(.+)$`)},
	{"pool", re(`^(label|id)$`), aPool, anything},
	{guests, re(`^id$`), aTemplate, anything},
	{"image", re(`^(name|url|source|template)$`), aVolume, re(`([^/]{3,}?)(?:\.[a-z][a-z0-9]*)*$`)}, // the start of the file's name
	{"file template mount", re(`^path$`), aPath, anything},
	{"zfs_dataset", re(`^(name|properties\.mountpoint)$`), aPath, re(`^/?(.+)`)},
	{"local_disk", re(`^(label|pool)$`), aTree, anything},
	{"mapping_pci", re(`^(label|name)$`), aPCIMapping, anything},
	{"mapping_usb", re(`^(label|name)$`), aUSBMapping, anything},
	{"mapping_dir", re(`^(label|name)$`), aDirMapping, anything},
	{"api_object", re(`^path$`), aPCIMapping, re(`^/cluster/mapping/pci/(.+)`)},
	{"api_object", re(`^path$`), aUSBMapping, re(`^/cluster/mapping/usb/(.+)`)},
	{"api_object", re(`^path$`), aDirMapping, re(`^/cluster/mapping/dir/(.+)`)},
	{"local_disk", re(`^(label|pool)$`), aDiskPool, anything},
	{"command script", re(`^script$`), aDiskPool, re(`\bzpool create +(?:-[oOmR] +\S+ +|-\w+ +)*([\w.-]+)`)},
}

// making matches a line of a script that may make what it names.
var making = re(`\b(mkdir|mknod|install|create|add|download|wget|curl|mount|cp|qmrestore|restore|iface)\b.*`)

// need is a thing that a task names.
type need struct {
	kind, name string
	by         declared
}

// named lists the things that a table finds in tasks.
func named(table []reference, tasks []declared) (all []need) {
	for _, r := range table {
		modules := strings.Fields(r.modules)
		for _, d := range tasks {
			if !slices.Contains(modules, d.module) {
				continue
			}
			var found []string
			for argument, values := range d.values {
				if r.argument.MatchString(argument) {
					found = append(found, values...)
				}
			}
			slices.Sort(found)
			for _, value := range found {
				for _, m := range r.form.FindAllStringSubmatch(value, -1) {
					all = append(all, need{r.kind, m[len(m)-1], d})
				}
			}
		}
	}
	return all
}

// needs is what the tasks of one cluster declare.
type needs struct {
	tasks   []declared
	made    map[string][]string // by kind
	zpools  map[string][]string // the ZFS pools that tasks make, by node
	scripts string              // the lines that may make something
}

// needsOf evaluates a site once, and sorts its tasks by cluster.
func needsOf(doc *runbooks.Document) map[string]*needs {
	modules := map[string]bool{"command": true, "script": true, "cluster_create": true, "node_join": true}
	for _, r := range slices.Concat(uses, makes) {
		for name := range strings.FieldsSeq(r.modules) {
			modules[name] = true
		}
	}
	all := map[string]*needs{}
	for _, c := range doc.Site.Clusters {
		all[c.Name] = &needs{made: map[string][]string{}, zpools: map[string][]string{}}
	}
	for _, d := range declarations(doc, slices.Sorted(maps.Keys(modules))...) {
		if n := all[d.cluster]; n != nil && d.get("ensure") != "absent" && d.get("state") != "absent" {
			script := strings.ReplaceAll(cmp.Or(d.get("run"), d.get("content"), strings.Join(d.values["argv"], " ")), "\\\n", " ")
			d.values["label"], d.values["script"] = []string{d.label}, []string{script}
			if id := cmp.Or(d.get("id"), d.label); d.module == "storage" && d.get("type") == "" && id != "local" {
				d.values = map[string][]string{"changed.storage": {id}} // it makes none
			}
			n.tasks = append(n.tasks, d)
			n.scripts += strings.Join(making.FindAllString(script, -1), "\n") + "\n"
		}
	}
	for _, n := range all {
		for _, one := range named(makes, n.tasks) {
			n.made[one.kind] = append(n.made[one.kind], one.name)
			if one.kind == aDiskPool {
				n.zpools[one.by.host] = append(n.zpools[one.by.host], one.name)
			}
		}
	}
	return all
}

// given lists what the tasks use and none of them makes.
func (n *needs) given() []need {
	judged := map[[5]string]bool{}
	return slices.DeleteFunc(named(uses, n.tasks), func(one need) bool {
		key := [5]string{one.kind, one.name, one.by.module, one.by.host, one.by.get("node")}
		if judged[key] {
			return true
		}
		judged[key] = true
		return n.makes(one.kind, one.name)
	})
}

func (n *needs) makes(kind, name string) bool {
	word := name
	switch kind {
	case aDataset: // it needs its pool
		return false
	case aVolume:
		word = path.Base(name)
		if slices.ContainsFunc(n.made[kind], func(start string) bool { return strings.HasPrefix(word, start) }) {
			return true
		}
	case aPath:
		below := func(file string) bool { return strings.HasPrefix(path.Join("/", file)+"/", name+"/") }
		above := func(tree string) bool { return strings.HasPrefix(name+"/", path.Join("/", tree)+"/") }
		if slices.ContainsFunc(n.made[aPath], below) || slices.ContainsFunc(n.made[aTree], above) {
			return true
		}
		word = name[1:] // a data set is named without the slash
	}
	inScript := slices.ContainsFunc(strings.FieldsFunc(n.scripts, isSeparator), func(w string) bool { return w == word || strings.HasSuffix(w, "/"+word) })
	return inScript || slices.Contains(n.made[kind], name)
}

func isSeparator(r rune) bool { return strings.ContainsRune(" \t\n\"';", r) }
