package provision

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// needs are what a node must have for a guest, or for a change of it.
type needs struct {
	// proposal is a new guest's config; nil if it is not known.
	proposal *guestconf.Proposal
	arch     architecture

	guest    guest.Guest // with its bridges, mappings and ties
	storages []string    // that take its disks
	files    []string    // images, templates and snippets, as volume IDs
	// sizes are those of restored volumes by storage, and readers the nodes that can read their backup.
	sizes   map[string]int64
	readers []string
	// fits is what the ties say of the nodes among which pxrun chooses.
	fits map[string]guest.Fit
	// brief has a refusal name no nodes if all lack the same.
	brief bool
	// rules and load are those of a recovery's layout.
	rules []ha.Rule
	load  map[string]int64
}

// guestOf is the guest that parameters of the API describe.
func guestOf(kind guest.Kind, id int, params url.Values) guest.Guest {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(params)) {
		if value := params.Get(key); !strings.Contains(value, "\n") || strings.HasPrefix(key, "lxc.") {
			text.WriteString(key + ": " + strings.ReplaceAll(value, "\n", "\n"+key+": ") + "\n")
		}
	}
	return guest.Parse(kind, id, "", text.String())
}

// needsOf finds the needs in parameters of the API.
func needsOf(kind guest.Kind, params url.Values) needs {
	g := guestOf(kind, 0, params)
	n := needs{guest: g, files: append(g.Snippets(), params.Get("ostemplate"))}
	for _, v := range g.Volumes {
		if v.CDROM && strings.Contains(v.File, ":iso/") {
			n.files = append(n.files, v.File)
		} else if v.Storage != "" {
			n.storages = append(n.storages, v.Storage)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(params)) {
		if _, image, imports := strings.Cut(params.Get(key), ",import-from="); imports && key != "description" {
			image, _, _ = strings.Cut(image, ",")
			n.files = append(n.files, image)
		}
	}
	n.files = slices.DeleteFunc(n.files, func(file string) bool { // another guest's disk is not listed
		_, name, _ := strings.Cut(file, ":")
		content, _, _ := strings.Cut(name, "/")
		return !strings.HasPrefix(file, "/") && !slices.Contains([]string{"iso", "import", "vztmpl", "snippets"}, content)
	})
	return n
}

// lack is something that a node does not have. An earlier task may provide it: then coming says so.
type lack struct {
	module.Diagnosis
	coming   string
	redirect permit.Permission // the fix in a recovery, which can take another storage or bridge
	// needs are what the path of an earlier change must bring to end it. Without any, that is anySetup.
	needs []forecast.Need
}

// lacks returns the first need that a node will not meet, or else one that it meets only after earlier tasks.
func (p *planning) lacks(node *guest.Node, n needs) (found lack) {
	ends := func(l lack) bool {
		l.coming = p.whyComing(l)
		if l.Saw != "" && (found.Saw == "" || l.coming == "") {
			found = l
		}
		return l.Saw != "" && l.coming == ""
	}
	content := map[guest.Kind]string{guest.VM: "images", guest.CT: "rootdir"}[p.kind]
	_ = slices.ContainsFunc(n.storages, func(name string) bool { return ends(p.lacksStorage(node.Name, name, content)) }) ||
		slices.ContainsFunc(n.guest.Bridges, func(name string) bool { return ends(p.lacksBridge(node, name)) }) ||
		slices.ContainsFunc(n.guest.Mapped, func(d guest.Device) bool { return ends(p.lacksMapping(node.Name, d.Mapping)) }) ||
		slices.ContainsFunc(n.files, func(name string) bool { return ends(p.lacksFile(node.Name, name)) }) ||
		ends(p.lacksRoom(node, n.sizes)) || ends(p.lacksTie(node, n))
	return found
}

// lacksTie asks the table of ties. What only a start needs does not count against the given node of a stopped guest.
func (p *planning) lacksTie(node *guest.Node, n needs) lack {
	fit, choosing := n.fits[node.Name]
	if !choosing {
		fit = guest.Fits(p.ctx, n.guest, []*guest.Node{node}, p.t.Conn)[node.Name]
	}
	l := lack{Diagnosis: module.Diagnosis{Saw: fit.Absent, Fix: "add the missing resource to the node, change the option, or choose another node"}}
	g, _ := p.Guest(p.ID)
	if runs := !p.template() && cmp.Or(p.State, g.Status, stateRunning) == stateRunning; choosing || runs {
		l.Saw = cmp.Or(l.Saw, fit.Lacks)
	}
	if l.Saw == "" {
		return l
	}
	l.needs = setupAt(cmp.Or(fit.AbsentName, fit.LacksName))
	l.coming = p.mayProvide(system, l.needs...)
	return l
}

var anySetup = forecast.Need{Thing: forecast.Setup}

// setupAt are the needs of a node that lacks something at a path. Any other name leaves them open.
func setupAt(name string) []forecast.Need {
	switch {
	case !path.IsAbs(name):
		return []forecast.Need{anySetup}
	case strings.HasPrefix(name, "/dev/"), strings.HasPrefix(name, "/sys/"):
		return []forecast.Need{{Thing: traits.Path, Name: name}, {Thing: traits.Device}}
	}
	return []forecast.Need{{Thing: traits.Path, Name: name}}
}

// mayProvide is the reason for a forecast if earlier tasks may provide what the guest lacks; "" if they cannot.
// The first of the needs is what it lacks, and others are what that can come with.
func (p *planning) mayProvide(effects forecast.Effect, needs ...forecast.Need) string {
	earlier, thing := forecast.Of(p.t), needs[0].Thing
	if awaits(earlier, thing) {
		return "an earlier task cannot be planned yet, and may provide a resource that the guest needs"
	}
	if file, found := earlier.Activated(); found && thing != traits.Storage {
		return "an earlier task may create a file that the guest needs: " + file.String()
	}
	return earlier.MayBring(effects|forecast.Files|forecast.CallsAPI, "a resource that the guest needs", needs...)
}

// awaits reports whether a deferred task is of a kind that can make a thing.
func awaits(earlier forecast.Earlier, thing traits.Thing) bool {
	const storages = forecast.Storages | forecast.Ceph
	switch thing {
	case traits.Bridge:
		return earlier.Awaits(forecast.Rewires)
	case traits.Storage:
		return earlier.Awaits(storages | forecast.Files | forecast.CallsAPI)
	case traits.Pool:
		return earlier.AwaitsKind("pool")
	case traits.Guest:
		return earlier.Awaits(forecast.Guests)
	case forecast.AnyMapping:
		return earlier.Awaits(forecast.Maps)
	default:
		return earlier.Awaits(storages|forecast.Guests|forecast.Maps) || earlier.AwaitsKind("image")
	}
}

// whyComing is the reason why earlier tasks may end a lack; "" if they cannot.
func (p *planning) whyComing(l lack) string {
	if l.Saw == "" || l.coming != "" {
		return l.coming
	}
	if l.needs == nil {
		return p.mayProvide(0, anySetup)
	}
	return p.mayProvide(0, l.needs...)
}

// storage is a storage as it is after the earlier tasks. planned says that one of them adds or changes it.
func (p *planning) storage(name string) (s config.Section, there, planned bool) {
	s, there = config.FindSection(p.Storages, name)
	next, planned := p.earlier.storages[name]
	if planned {
		s = config.Section{ID: name, Type: cmp.Or(s.Type, next["type"]), Values: next.Over(s.Values)}
	}
	return s, planned || there && !p.earlier.removes("storage/"+name), planned
}

func (p *planning) lacksStorage(node, name, content string) lack {
	l := lack{needs: []forecast.Need{{Thing: traits.Storage, Name: name}}, Diagnosis: module.Diagnosis{Look: "cat /etc/pve/storage.cfg"}}
	switch s, there, planned := p.storage(name); {
	case !there:
		names := lists.Map(p.Storages, func(s config.Section) string { return s.ID })
		l.Saw = strings.TrimSuffix(fmt.Sprintf("there is no storage %s.%s", name, diag.DidYouMean(name, names)), ".")
		l.Fix = "correct the name, or put a \"storage\" task before this one"
		l.redirect = p.redirectAdvice("storages", name)
	case s.Is("disable"):
		l.Saw, l.Fix = fmt.Sprintf("storage %s is disabled", name), "enable the storage"
	case !storage.DefinedOn(s, node):
		l.Saw, l.Fix = fmt.Sprintf("storage %s is available only on %s", name, s.Values["nodes"]), "choose another storage or node"
	case storage.Rejects(s, content):
		l.Saw, l.Fix = fmt.Sprintf("storage %s does not allow the content type %s", name, content),
			"add "+content+" to the storage's content types, or choose another storage"
	case planned:
		l.Saw = fmt.Sprintf("storage %s is created by an earlier task", name)
		l.coming = l.Saw
	}
	return l
}

func (p *planning) lacksBridge(node *guest.Node, name string) lack {
	if slices.Contains(node.Interfaces, name) {
		return lack{}
	}
	l := lack{Diagnosis: module.Diagnosis{
		Saw: "there is no bridge " + name, Look: "ip link show type bridge", Fix: "correct the name, or create the bridge first",
	}}
	l.redirect = p.redirectAdvice("bridges", name)
	earlier, what := forecast.Of(p.t), "the bridge "+name
	l.needs = []forecast.Need{{Thing: traits.Bridge, Name: name, Host: node.Name}}
	l.coming = cmp.Or(earlier.MayBring(forecast.AppliesSDN, what), earlier.MayAdd(forecast.Rewires, what, l.needs[0]))
	network, _ := members.PlannedNetwork(p.t, node.Name)
	if _, planned := network.Links.Get(name); planned {
		l.coming = "an earlier task creates " + what
	}
	return l
}

// mapped lists the node of each entry that a mapping has after the earlier tasks.
func (p *planning) mapped(name string) []string {
	if nodes, planned := p.earlier.mappings[name]; planned {
		return nodes
	}
	return p.Mappings[name]
}

func (p *planning) lacksMapping(node, name string) lack {
	if slices.Contains(p.mapped(name), node) {
		return lack{}
	}
	return lack{needs: []forecast.Need{{Thing: forecast.AnyMapping, Name: path.Base(name)}}, Diagnosis: module.Diagnosis{
		Saw: "there is no device for the mapping " + name, Look: "cat /etc/pve/mapping/*.cfg",
		Fix: "correct the name, or map a device with an earlier mapping_pci, mapping_usb or mapping_dir task",
	}}
}

func (p *planning) lacksFile(node, volume string) lack {
	if strings.HasPrefix(volume, "/") {
		if volume = p.keptAt(volume); volume == "" { // the rules look for other paths
			return lack{}
		}
	}
	store, name, _ := strings.Cut(volume, ":")
	content, _, _ := strings.Cut(name, "/")
	l := p.lacksStorage(node, store, content)
	id, look := "image/"+volume, "pvesm list "+store
	ways := []forecast.Need{{Thing: traits.Volume, Name: volume}, {Thing: traits.Storage, Name: store}}
	switch {
	case l.Saw != "" && l.coming == "", p.Fetches(volume):
		return l
	case p.earlier.makes(id) || p.earlier.makes(id+"@"+node):
		return lack{coming: volume + " is created by an earlier task", Diagnosis: module.Diagnosis{Saw: volume + " is missing"}}
	case p.earlier.removes(id) || p.earlier.removes(id+"@"+node):
		return lack{needs: ways, Diagnosis: module.Diagnosis{Saw: "an earlier task removes " + volume, Look: look, Fix: "keep the file, or use another file"}}
	}
	if s, _, _ := p.storage(store); storage.Shared(s) && storage.DefinedOn(s, p.From) {
		node = p.From // one listing serves all nodes
	}
	switch there, err := p.holds(p.ctx, p.t, node, volume); {
	case there:
		return lack{}
	case l.coming != "":
		return l
	case err != nil:
		return lack{Diagnosis: module.Diagnosis{
			Saw: fmt.Sprintf("storage %s cannot be listed: %v", store, err), Look: look, Fix: "make the storage available",
		}}
	}
	return lack{needs: ways, Diagnosis: module.Diagnosis{
		Saw: "there is no " + volume, Look: look, Fix: "correct the name, or put an \"image\" task before this one",
	}}
}

// require refuses a lack, or makes the plan a forecast.
func (p *planning) require(node string, l lack) error {
	if l.Saw == "" || l.coming != "" {
		p.forecast = cmp.Or(p.forecast, l.coming)
		return nil
	}
	if !l.redirect.IsZero() {
		l.Fix = l.redirect.String()
		l.Advice = l.redirect
	}
	l.Want = "all resources that the guest needs"
	return l.Refusal(node, p.gate)
}

func (p *planning) lacksPool(name string) lack {
	_, there := p.Pools[name]
	switch id := "pool/" + name; {
	case name == "" || there && !p.earlier.removes(id):
		return lack{}
	case p.earlier.makes(id):
		return lack{coming: "pool " + name + " is created by an earlier task", Diagnosis: module.Diagnosis{Saw: "there is no pool " + name}}
	}
	return lack{coming: p.mayProvide(0, forecast.Need{Thing: traits.Pool, Name: name}), Diagnosis: module.Diagnosis{
		Saw: "there is no pool " + name, Look: "pveum pool list", Fix: "correct the name, or put a \"pool\" task before this one",
	}}
}
