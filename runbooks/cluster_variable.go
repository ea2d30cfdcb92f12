package runbooks

import (
	"slices"

	"github.com/zclconf/go-cty/cty"
)

// The HCL variable `cluster` has two kinds of attributes. cluster.prod is the cluster named "prod". cluster.nodes,
// cluster.name and cluster.vars belong to the current cluster, on which the runbook or schedule works.

// clustersSeenFrom returns the HCL variable `cluster` for a runbook or schedule that works on c.
func (l *loader) clustersSeenFrom(c *clusterDecl) cty.Value {
	if seen, known := l.seenFrom[c]; known {
		return seen
	}
	clusters := l.values["cluster"].AsValueMap()
	own := clusters[c.name]
	clusters["nodes"], clusters["name"] = own.GetAttr("nodes"), own.GetAttr("name")
	if l.skeleton.hasVars(c) && l.skeleton.isCurrentClusterAttribute("vars") {
		clusters["vars"] = own.GetAttr("vars")
	}
	l.seenFrom[c] = cty.ObjectVal(clusters)
	return l.seenFrom[c]
}

// isCurrentClusterAttribute reports whether cluster.NAME means an attribute of the current cluster rather than a
// cluster.
func (s *skeleton) isCurrentClusterAttribute(name string) bool {
	return name == "nodes" || name == "name" || (name == "vars" && s.clusterBy[name] == nil)
}

// clusterVars evaluates the vars of a cluster.
func (l *loader) clusterVars(c *clusterDecl) cty.Value {
	l.attributes(c.content, scope{}).object("vars", &c.vars)
	return cty.ObjectVal(c.vars)
}

// hasVars reports whether cluster.NAME.vars exists. If no cluster of the site sets vars, the attribute is omitted, so
// that existing for expressions over a cluster see no new key.
func (s *skeleton) hasVars(c *clusterDecl) bool {
	_, isNodeName := c.node("vars")
	return !isNodeName && slices.ContainsFunc(s.clusters, func(o *clusterDecl) bool { return o.content.Attributes["vars"] != nil })
}
