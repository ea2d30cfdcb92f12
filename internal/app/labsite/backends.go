package labsite

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/lab"
	labstorage "github.com/pxrun/pxrun/lab/storage"
	"github.com/pxrun/pxrun/runbooks"
)

// addBackends gives a lab what the storage tasks of a site need to be there: a host of the inventory exports what tasks mount
// from it, and nodes have the ZFS pools and volume groups that tasks name. A server that is no host of the inventory gets a
// machine of its own.
func addBackends(spec *lab.Spec, doc *runbooks.Document) {
	for _, b := range backends(doc) {
		addServer(spec, b.Server)
		for i := range spec.Hosts {
			addBackend(&spec.Hosts[i], b)
		}
	}
}

func addBackend(h *lab.HostSpec, b storage.Backend) {
	used := len(b.Nodes) == 0 || slices.Contains(b.Nodes, h.Name)
	switch {
	case b.Server != "" && serves(*h, b.Server):
		e := labstorage.Export{Kind: b.Type, Name: b.Name, Username: b.Username, Password: b.Password, Namespaces: b.Namespace}
		same := func(o labstorage.Export) bool { return o.Kind == e.Kind && o.Name == e.Name }
		switch i := slices.IndexFunc(h.Exports, same); {
		case i < 0 && e.Validate() == nil:
			h.Exports = append(h.Exports, e)
		case i >= 0 && h.Exports[i].Namespaces != "":
			h.Exports[i].Namespaces += " " + b.Namespace
		}
	case b.Server != "" || h.PVE == "" || !used:
	case b.Pool != "" && !slices.Contains(h.Pools, b.Pool):
		h.Pools = append(h.Pools, b.Pool)
	case b.Group != "":
		if group, _, _ := strings.Cut(b.Group, "/"); group != "pve" { // a thin pool lies in its group
			h.Groups = added(h.Groups, group)
		}
		h.Groups = added(h.Groups, b.Group)
	}
}

// backends lists what the storage tasks of all runbooks need, as far as their arguments are known without a run.
func backends(doc *runbooks.Document) []storage.Backend {
	var out []storage.Backend
	for _, rb := range doc.Builds() {
		for _, task := range tasksOf("storage", rb.Steps) {
			for _, scope := range scopesOn(task, nil) {
				args, unknown, problems := task.Args(scope)
				if problems.HasErrors() || unknown != nil {
					continue
				}
				a, backed := args.(interface {
					Backend() (storage.Backend, bool)
				})
				if !backed {
					continue
				}
				if b, needed := a.Backend(); needed {
					out = append(out, b)
				}
			}
		}
	}
	return out
}
