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

// A user may name site.hcl on the command line, and forget gates.hcl in the same folder. pxrun should point that out. But
// staging.hcl in that folder may be a separate site, which was left out on purpose. This file tells the two cases apart by
// comparing outlines. An outline needs only the HCL syntax, and no variables or secrets.

const maxSiteFile = 1 << 20

// outline is what site files declare, read without evaluating them.
type outline struct {
	kinds    []string // the types of the top-level blocks, such as "cluster"
	names    []string // the blocks that a site can declare only once, such as "cluster.lab"
	clusters []string // the clusters that expressions refer to, also in the form "cluster.lab"
}

func (o outline) has(kind string) bool { return slices.Contains(o.kinds, kind) }

func (o outline) hasInventory() bool { return o.has("cluster") || o.has("host") }

// extends reports whether the files with the outline o seem to be a further part of the given site.
func (o outline) extends(site outline) bool {
	isEmpty := len(o.kinds) == 0
	collidesWithSite := site.declaresAnyOf(o.names)
	if isEmpty || collidesWithSite {
		return false
	}
	if refersToClusters := len(o.clusters) > 0; refersToClusters {
		return site.declaresAnyOf(o.clusters)
	}
	isCompleteSite := o.has("cluster") || (o.has("host") && o.has("runbook"))
	return !isCompleteSite
}

func (o outline) declaresAnyOf(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(o.names, name) })
}

// readOutline returns the combined outline of files and folders.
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

// referencedClusters finds the references of the form cluster.NAME in a block's attributes.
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
