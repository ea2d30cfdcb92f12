package labsite

import (
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
)

// usage has the arguments by which tasks name things of Debian.
type usage struct {
	Name, Path, State, Ensure, Validator, Owner, Group string
	Names, Groups                                      []string
	Enabled, Parents, Create, CreateGroups             bool
	Values                                             map[string]any
}

// addWanted tells the lab what the site's tasks expect of Debian on each host.
func addWanted(spec *lab.Spec, doc *runbooks.Document) {
	addTemplates(spec, doc)
	wanted, written := make([]lab.Wanted, len(doc.Site.Hosts)), make([][]string, len(doc.Site.Hosts))
	for _, module := range []string{"package", "sysctl", "account", "file", "template", "line", "service"} {
		for _, task := range onHosts[usage](doc, module) {
			u, i := task.args, task.host
			if !task.whole && u.State == "" {
				u.State = "unknown" // such as task.conf.changed ? "restarted" : "started"
			}
			written[i] = append(written[i], path.Base(u.Path))
			ownUnit := module == "service" && slices.ContainsFunc(written[i], u.isUnitFile)
			if u.State != "absent" && u.Ensure != "absent" && !ownUnit {
				u.addTo(&wanted[i], module)
			}
		}
	}
	for i, h := range doc.Site.Hosts {
		if at := slices.IndexFunc(spec.Hosts, func(one lab.HostSpec) bool { return one.Name == h.Name }); at >= 0 {
			spec.Hosts[at].Wanted = wanted[i]
		}
	}
}

func (u usage) isUnitFile(name string) bool { return name == u.Name || name == u.Name+".service" }

func (u usage) addTo(w *lab.Wanted, module string) {
	add := func(list *[]string, names ...string) {
		for _, name := range names {
			if name != "" && !slices.Contains(*list, name) {
				*list = append(*list, name)
			}
		}
	}
	add(&w.Packages, u.Names...)
	add(&w.Accounts, u.Owner, u.Group)
	if !u.CreateGroups {
		add(&w.Accounts, u.Groups...)
	}
	for key := range u.Values {
		add(&w.Sysctls, key)
	}
	if words := strings.Fields(u.Validator); len(words) > 0 {
		add(&w.Programs, words[0])
	}
	switch {
	case module == "service" && (u.State != "stopped" && u.State != "" || u.Enabled):
		add(&w.Units, u.Name)
	case !strings.HasPrefix(u.Path, "/etc/") || u.Parents:
	case module == "line" && !u.Create:
		add(&w.Paths, u.Path)
	default:
		add(&w.Paths, path.Dir(strings.TrimSuffix(u.Path, "/"))+"/")
	}
}

// StandInNote says what a lab only stands in for, given the list of Lab.StandIns.
func StandInNote(standIns []string) string {
	var b strings.Builder
	last := ""
	for _, one := range standIns {
		kind, name, _ := strings.Cut(one, " ")
		if kind == last {
			b.WriteString(", " + name)
		} else {
			b.WriteString("; " + one)
		}
		last = kind
	}
	return "The lab has empty stand-ins for these, and cannot tell whether real hosts have them: " + strings.TrimPrefix(b.String(), "; ")
}
