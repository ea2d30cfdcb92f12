package ha

import "fmt"

// Normalized drops the default affinity of a node affinity, so that equal rules compare equal.
func (r Rule) Normalized() Rule {
	if r.Type == NodeAffinity && r.Affinity == Positive {
		r.Affinity = ""
	}
	return r
}

// Avoids reports whether the rule is a negative node affinity: Nodes are where its guests should not run.
func (r Rule) Avoids() bool { return r.Type == NodeAffinity && r.Affinity == Negative }

// Separates reports whether the rule is a negative resource affinity: each of its guests needs a node of its own.
func (r Rule) Separates() bool { return r.Type == ResourceAffinity && r.Affinity == Negative }

// Preferred returns the nodes that a node affinity sends its guests to. For a negative one these are all other nodes of the cluster, with
// equal priority (Rules/NodeAffinity.pm, invert_negative_node_affinity_rules).
func (r Rule) Preferred(cluster []string) Nodes {
	if !r.Avoids() {
		return r.Nodes
	}
	others := Nodes{}
	for _, name := range cluster {
		if _, avoided := r.Nodes[name]; !avoided {
			others[name] = 0
		}
	}
	return others
}

// Unknown says why pxrun cannot interpret the rule, or returns "".
func (r Rule) Unknown() string {
	switch {
	case r.Type != NodeAffinity && r.Type != ResourceAffinity:
		return fmt.Sprintf("HA rule %s is of type %s, which pxrun does not support", r.ID, r.Type)
	case r.Affinity == Positive, r.Affinity == Negative, r.Affinity == "" && r.Type == NodeAffinity:
		return ""
	}
	return fmt.Sprintf("HA rule %s has the affinity %q, which pxrun does not support", r.ID, r.Affinity)
}
