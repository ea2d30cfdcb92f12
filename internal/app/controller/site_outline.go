package controller

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// Some decisions concern files that a command does not load, such as whether a neighbouring file belongs to the same
// site. They use an outline, which needs only the HCL syntax, and no variables or secrets.

const maxSiteFile = 1 << 20

// outline is what site files declare, read without evaluating them.
type outline struct {
	// kinds are the types of the top-level blocks.
	kinds []string
	// names must be unique in a site, and clusters are those that expressions refer to. Both have the form "cluster.lab".
	names, clusters []string
}

func (o outline) has(kind string) bool { return slices.Contains(o.kinds, kind) }

func (o outline) hasInventory() bool { return o.has("cluster") || o.has("host") }

// extends reports whether the files add to a site. An alternative to the site does not, nor a part of such an alternative.
func (o outline) extends(site outline) bool {
	declared := func(name string) bool { return slices.Contains(site.names, name) }
	if len(o.kinds) == 0 || slices.ContainsFunc(o.names, declared) { // a repeated name marks an alternative
		return false
	}
	if slices.ContainsFunc(o.clusters, declared) { // the files refer to a cluster of the site
		return true
	}
	selfContained := o.has("cluster") || (o.has("host") && o.has("runbook"))
	usesOtherCluster := len(o.clusters) > 0
	return !selfContained && !usesOtherCluster
}

// sourceFiles lists the site files that a file or folder stands for. It omits pipes, which can be read only once.
func sourceFiles(path string) []string {
	files := []string{path}
	if entries, err := os.ReadDir(path); err == nil {
		files = lists.Map(lists.Filter(entries, runbooks.IsSource), func(e os.DirEntry) string { return filepath.Join(path, e.Name()) })
	}
	return lists.Filter(files, isRegularFile)
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func readOutline(paths ...string) (o outline) {
	for _, file := range slices.Concat(lists.Map(paths, sourceFiles)...) {
		for _, block := range readBlocks(file) {
			o.kinds = lists.AppendNew(o.kinds, block.Type)
			o.clusters = lists.AppendNew(o.clusters, referencedClusters(block)...)
			repeatable := slices.Contains([]string{"hook", "accept", "defaults"}, block.Type)
			if len(block.Labels) > 0 && !repeatable {
				o.names = append(o.names, block.Type+"."+strings.Join(block.Labels, "."))
			}
		}
	}
	return o
}

// readBlocks returns nothing for a file that is not part of any site, such as a variable file.
func readBlocks(file string) hclsyntax.Blocks {
	if _, isSite := runbooks.Peek([]string{file}); !isSite { // this also applies the loader's limits
		return nil
	}
	text, err := input.ReadFile(file, maxSiteFile)
	if err != nil {
		return nil
	}
	parsed, _ := hclsyntax.ParseConfig(runbooks.Normalize(text), file, hcl.InitialPos)
	if body, ok := parsed.Body.(*hclsyntax.Body); ok {
		return body.Blocks
	}
	return nil
}

func referencedClusters(block *hclsyntax.Block) (names []string) {
	for _, attribute := range block.Body.Attributes {
		for _, reference := range attribute.Expr.Variables() {
			if reference.RootName() != "cluster" || len(reference) < 2 {
				continue
			}
			if step, ok := reference[1].(hcl.TraverseAttr); ok {
				names = append(names, "cluster."+step.Name)
			}
		}
	}
	return names
}
