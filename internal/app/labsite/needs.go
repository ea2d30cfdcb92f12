package labsite

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/runbooks"
)

// Kinds of things that tasks name, as a lab lists them.
const (
	aBridge     = string(traits.Bridge)
	aStorage    = string(traits.Storage)
	aVolume     = string(traits.Volume)
	aPath       = string(traits.Path)
	aDevice     = string(traits.Device)
	aPCI        = string(traits.PCI)
	aUSB        = string(traits.USB)
	aTemplate   = string(traits.Guest)
	aPool       = string(traits.Pool)
	aTree       = string(traits.Tree)
	aDataset    = string(traits.Dataset)
	aDiskPool   = string(traits.DiskPool)
	aPCIMapping = string(traits.PCIMapping)
	aUSBMapping = string(traits.USBMapping)
	aDirMapping = string(traits.DirMapping)
)

// kinds are those that a lab knows, in the order in which it gets them.
var kinds = []string{
	aStorage, aBridge, aVolume, aPath, aDevice, aUSB, aPCI, aPCIMapping, aUSBMapping, aDirMapping, aDataset, aTemplate,
	aPool, aTree, aDiskPool,
}

var re = lazy.Compile

// references are the arguments that name things, by module.
type references map[string][]traits.Ref

// add keeps those of a module's references whose things a lab knows.
func (r references) add(module string, refs ...traits.Ref) {
	for _, ref := range refs {
		if slices.Contains(kinds, string(ref.Thing)) {
			r[module] = append(r[module], ref)
		}
	}
}

// making matches a line of a script that may make what it names.
var making = re(`\b(mkdir|mknod|install|create|add|download|wget|curl|mount|cp|qmrestore|restore|iface)\b.*`)

// need is a thing that a task names.
type need struct {
	kind, name string
	by         declared
}

// named lists the things that tasks name, in the order of kinds.
func (r references) named(tasks []declared) (all []need) {
	for _, d := range tasks {
		for _, ref := range r[d.module] {
			var found []string
			for argument, values := range d.values {
				if ref.MatchesArgument(argument) {
					found = append(found, values...)
				}
			}
			slices.Sort(found)
			for _, value := range found {
				for _, name := range ref.Names(value) {
					all = append(all, need{string(ref.Thing), name, d})
				}
			}
		}
	}
	slices.SortStableFunc(all, func(a, b need) int { return slices.Index(kinds, a.kind) - slices.Index(kinds, b.kind) })
	return all
}

// needs is what the tasks of one cluster declare.
type needs struct {
	tasks   []declared
	uses    references
	made    map[string][]string // by kind
	zpools  map[string][]string // the ZFS pools that tasks make, by node
	scripts string              // the lines that may make something
}

// needsOf evaluates a site once, and sorts its tasks by cluster.
func needsOf(doc *runbooks.Document) map[string]*needs {
	uses, makes := references{}, references{}
	modules := map[string]bool{"cluster_create": true, "node_join": true}
	for name, t := range traits.ByName(doc.Modules.All()) {
		uses.add(name, t.Needs...)
		makes.add(name, t.Makes)
		makes.add(name, t.AlsoMakes...)
		if uses[name] != nil || makes[name] != nil {
			modules[name] = true
		}
	}
	all := map[string]*needs{}
	for _, c := range doc.Site.Clusters {
		all[c.Name] = &needs{uses: uses, made: map[string][]string{}, zpools: map[string][]string{}}
	}
	for _, d := range declarations(doc, slices.Sorted(maps.Keys(modules))...) {
		if n := all[d.cluster]; n != nil && d.get("ensure") != "absent" && d.get("state") != "absent" {
			script := strings.ReplaceAll(cmp.Or(d.get("run"), d.get("content"), strings.Join(d.values["argv"], " ")), "\\\n", " ")
			d.values[traits.Label], d.values["script"] = []string{d.label}, []string{script}
			if id := cmp.Or(d.get("id"), d.label); d.module == "storage" && d.get("type") == "" && id != "local" {
				d.values = map[string][]string{"changed.storage": {id}} // it makes none
			}
			n.tasks = append(n.tasks, d)
			n.scripts += strings.Join(making.FindAllString(script, -1), "\n") + "\n"
		}
	}
	for _, n := range all {
		for _, one := range makes.named(n.tasks) {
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
	return slices.DeleteFunc(n.uses.named(n.tasks), func(one need) bool {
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
