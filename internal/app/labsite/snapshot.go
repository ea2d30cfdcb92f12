package labsite

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// ReadSnapshot reads a file of pxrun snapshot.
func ReadSnapshot(file string) (*snapshot.Snapshot, error) {
	text, err := input.Load(file, input.Text)
	if err != nil {
		return nil, controller.Invalid("%w", err)
	}
	s, err := snapshot.Parse(text)
	if err != nil {
		return nil, controller.Invalid("%s: %w", file, err)
	}
	return s, nil
}

// WithOnly is a site without its other clusters and their nodes; for "" the site itself.
func WithOnly(site *inventory.Site, cluster string) *inventory.Site {
	if cluster == "" {
		return site
	}
	return &inventory.Site{
		Clusters: lists.Filter(site.Clusters, func(c *inventory.Cluster) bool { return c.Name == cluster }),
		Hosts:    slices.DeleteFunc(slices.Clone(site.Hosts), func(h inventory.Host) bool { return h.Cluster != "" && h.Cluster != cluster }),
	}
}

// sameNodes refuses a site whose cluster is not the one of the snapshot.
func sameNodes(s *snapshot.Snapshot, site *inventory.Site) error {
	for _, c := range site.Clusters {
		for _, name := range c.Nodes {
			if _, ok := s.Node(name); !ok {
				return controller.Invalid("node %q of the site is not in the snapshot of cluster %q: "+
					"the files and the snapshot describe different clusters, or the node has not joined yet.\nTake the snapshot again: pxrun snapshot", name, s.Cluster)
			}
		}
	}
	return nil
}

// Uncopied lists the modules of a runbook whose tasks find a copy as it was installed.
func Uncopied(doc *runbooks.Document, runbook string) []string {
	rb, problems := doc.Runbook(runbook)
	if problems.HasErrors() {
		return nil
	}
	declared := traits.ByName(doc.Modules.All())
	return slices.DeleteFunc(doc.Modules.Names(), func(module string) bool {
		return !declared[module].NotInSnapshot || len(tasksOf(module, rb.Steps)) == 0
	})
}

// WriteInventory writes the inventory of a cluster that no site describes into dir, and returns its files.
func WriteInventory(s *snapshot.Snapshot, dir string) ([]string, error) {
	conf, err := s.Conf()
	if err != nil {
		return nil, err
	}
	name := cmp.Or(s.Cluster, "cluster")
	var b strings.Builder
	fmt.Fprintf(&b, "cluster %q {\n", name)
	for _, n := range s.Nodes {
		var links []string
		votes := 1
		if conf != nil {
			entry, _ := conf.Node(n.Name)
			for _, link := range entry.LinkNumbers() {
				links = append(links, fmt.Sprintf("%q", entry.Links[link]))
			}
			votes = entry.Votes
		}
		fmt.Fprintf(&b, "  node %q {\n    address = %q\n    links   = [%s]\n    votes   = %d\n  }\n", n.Name, n.Address, strings.Join(links, ", "), votes)
	}
	b.WriteString("}\n")
	file := filepath.Join(dir, "site.hcl")
	return []string{file}, os.WriteFile(file, []byte(b.String()), 0o600)
}
