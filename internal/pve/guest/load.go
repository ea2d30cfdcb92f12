package guest

// Load is what a node has been seen to run, in bytes. Guests may return up to that load, even if it overcommits the node.
type Load struct {
	Committed int64 `json:"committed"`
	Memory    int64 `json:"memory"`
}

// LoadOf is the present load of a node. It is zero if the guests fit only because KSM has merged their pages, since a
// migration separates those again.
func (s *Site) LoadOf(node string) Load {
	n := s.Nodes[node]
	if n == nil || n.Err != nil || n.merged > n.Available {
		return Load{}
	}
	return Load{Committed: s.Committed(node), Memory: n.Memory}
}

// Allowance is the memory that may be committed on the node again; 0 if the node has lost memory since.
func (l Load) Allowance(n *Node) int64 {
	margin := l.Memory / 50 // each kernel reserves a slightly different amount
	if n == nil || n.Memory < l.Memory-margin {
		return 0
	}
	return l.Committed
}
