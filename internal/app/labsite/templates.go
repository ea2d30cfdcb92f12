package labsite

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
)

// addTemplates puts the container templates that the site names into the nodes' index, whole names first.
func addTemplates(spec *lab.Spec, doc *runbooks.Document) {
	var names []string
	for _, task := range onHosts[struct{ Template string }](doc, "image") {
		names = append(names, task.args.Template)
	}
	for _, task := range onHosts[struct{ Image string }](doc, "container") {
		name := task.args.Image
		_, file, _ := strings.Cut(name, ":vztmpl/")
		if short, _, _ := strings.Cut(file, "_"); file != "" && slices.Contains(names, short) {
			name = file // the site counts on this version of a template that it fetches
		}
		names = append(names, name)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" || strings.ContainsAny(name, ":/") })
	slices.Sort(names)
	slices.Reverse(names)
	for i := range spec.Hosts {
		if h := &spec.Hosts[i]; h.PVE != "" && len(names) > 0 {
			files := map[string]string{"/var/lib/pve-manager/apl-info/site": strings.Join(slices.Compact(slices.Clone(names)), "\n")}
			maps.Copy(files, h.Files)
			h.Files = files
		}
	}
}
