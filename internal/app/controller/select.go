package controller

import (
	"strings"

	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// SelectHosts reads patterns as one pattern of inventory.Select.
func SelectHosts(site *inventory.Site, patterns []string) ([]string, error) {
	hosts, err := inventory.Select(site, strings.Join(patterns, ","))
	if err != nil {
		return nil, Invalid("%w\nSee: pxrun inventory", err)
	}
	return hosts, nil
}

const addCluster = "Add a cluster block, or import it from a node: pxrun import root@NODE -o cluster.hcl"

// ChooseCluster returns the named cluster, or the only one.
func ChooseCluster(doc *runbooks.Document, name string) (*inventory.Cluster, error) {
	names := clusterNames(doc.Site)
	switch {
	case len(names) == 0:
		return nil, Invalid("the files declare no cluster.\n" + addCluster)
	case name == "" && len(names) > 1:
		return nil, Invalid("the files declare %d clusters; select one with --cluster: %s", len(names), strings.Join(names, ", "))
	case name == "":
		return doc.Site.Clusters[0], nil
	}
	c, ok := doc.Site.Cluster(name)
	if !ok {
		return nil, Invalid("the files declare no cluster %q; available clusters: %s", name, strings.Join(names, ", "))
	}
	return c, nil
}
