package ansible

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/input"
	"go.yaml.in/yaml/v4"
)

// parseYAML keeps the nodes, because the order of hosts matters. The document is finite once its aliases are expanded.
func parseYAML(text []byte) (*yaml.Node, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return nil, input.ExplainYAMLTab(text, err)
	}
	if len(document.Content) == 0 {
		return &yaml.Node{Kind: yaml.MappingNode}, nil
	}
	root := document.Content[0]
	normalize(root, false)
	_, err := variablesOf(root)
	return root, err
}

// normalize makes plain YAML of what Ansible reads. Dates and its own tags become strings; a vaulted value is still
// known by its header. What is !unsafe is no template. Of two equal keys the last counts.
func normalize(n *yaml.Node, unsafe bool) {
	tagged := n.Tag == "!unsafe"
	if unsafe = unsafe || tagged; unsafe && n.Kind == yaml.ScalarNode {
		n.Value = escape(n.Value)
	}
	if tagged || n.Tag == "!vault" || n.Tag == "!vault-encrypted" || n.Tag == "!!timestamp" {
		n.Tag = "!!str"
	}
	for i, child := range n.Content {
		normalize(child, unsafe && (n.Kind != yaml.MappingNode || i%2 == 1))
	}
	if n.Kind != yaml.MappingNode {
		return
	}
	var kept []*yaml.Node
	at := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		if i, twice := at[pair[0].Value]; twice && pair[0].Kind == yaml.ScalarNode && pair[0].Tag != "!!merge" {
			kept[i+1] = pair[1]
			continue
		}
		at[pair[0].Value], kept = len(kept), append(kept, pair...)
	}
	n.Content = kept
}

func variablesOf(n *yaml.Node) (variables, error) {
	v, err := input.YAMLNode(n)
	vars, ok := v.(variables)
	if err == nil && !ok && v != nil && v != "" {
		return nil, fmt.Errorf("line %d: expected NAME: VALUE", n.Line)
	}
	return vars, err
}

// eachEntry visits a mapping in order, merged entries first. A lone name counts as an entry without a value.
func eachEntry(n *yaml.Node, visit func(key, value *yaml.Node) error) error {
	switch n = cmp.Or(n.Alias, n); {
	case n.Tag == "!!null", n.Kind == yaml.ScalarNode && n.Value == "":
		return nil
	case n.Kind == yaml.ScalarNode:
		return visit(n, &yaml.Node{Kind: yaml.MappingNode})
	case n.Kind == yaml.SequenceNode:
		return fmt.Errorf("line %d: expected entries of the form \"NAME:\", not a list", n.Line)
	}
	for _, merged := range []bool{true, false} {
		for pair := range slices.Chunk(n.Content, 2) {
			var err error
			switch {
			case (pair[0].Tag == "!!merge") != merged:
			case merged:
				err = eachEntry(pair[1], visit)
			default:
				err = visit(cmp.Or(pair[0].Alias, pair[0]), pair[1])
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func atLine(n *yaml.Node, err error) error {
	if err != nil {
		return fmt.Errorf("line %d: %w", n.Line, err)
	}
	return nil
}

func (inv *Inventory) readYAML(path string, text []byte) error {
	root, err := parseYAML(text)
	if err != nil {
		return err
	}
	return eachEntry(root, func(name, body *yaml.Node) error {
		if name.Value == "_meta" || name.Value == "plugin" && body.Kind == yaml.ScalarNode {
			return errDynamic
		}
		return inv.readGroup(path, inv.group(name.Value), body)
	})
}

func (inv *Inventory) readGroup(path string, g *group, body *yaml.Node) error {
	return eachEntry(body, func(key, value *yaml.Node) error {
		switch key.Value {
		case "vars":
			vars, err := variablesOf(value)
			maps.Copy(g.inline, vars)
			return err
		case "hosts":
			return eachEntry(value, func(pattern, body *yaml.Node) error {
				vars, err := variablesOf(body)
				if err == nil {
					err = atLine(pattern, inv.addHosts(g, pattern.Value, vars))
				}
				if err != nil {
					inv.skipHosts(g, pattern.Value, fmt.Errorf("%s: %w", path, err))
				}
				return nil
			})
		case "children":
			return eachEntry(value, func(name, body *yaml.Node) error {
				child := inv.group(name.Value)
				if err := g.addChild(child); err != nil {
					return atLine(name, err)
				}
				return inv.readGroup(path, child, body)
			})
		}
		inv.notes = append(inv.notes, fmt.Sprintf("%s: line %d is ignored, as in Ansible: the group %q can have only the keys \"hosts\", \"children\" and \"vars\"",
			path, key.Line, g.name))
		return nil
	})
}
