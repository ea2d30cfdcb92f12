package input

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"go.yaml.in/yaml/v4"
)

// YAML reads one document into the same types as JSON. Keys are strings as written. Unquoted yes, no, on and off are booleans,
// as in Ansible. Digits with a leading zero stay a string: 0644 is 420 to some readers and 644 to others.
func YAML(raw []byte) (any, error) {
	text, err := Text(raw)
	if err != nil {
		return nil, err
	}
	r := yamlReader{left: min(100_000+10*len(text), maxYAMLValues)}
	var result any
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return result, nil
		} else if err != nil {
			return nil, ExplainYAMLTab(text, err)
		}
		switch v, err := r.value(document.Content[0], 0); {
		case err != nil:
			return nil, err
		case result == nil:
			result = v
		case v != nil:
			return nil, fmt.Errorf("line %d: a second document starts here; only one is supported", document.Line)
		}
	}
}

var tabIndent = lazy.Compile(`^[ -]*\t`)

// ExplainYAMLTab adds to a syntax error the first line, from the error's line on, that is indented with a tab.
func ExplainYAMLTab(text []byte, err error) error {
	from := 0
	_, _ = fmt.Sscanf(err.Error(), "yaml: line %d:", &from) // an error in the first line has no number
	for i, line := range strings.Split(string(text), "\n") {
		if i+1 >= from && tabIndent.MatchString(line) {
			return fmt.Errorf("%w; line %d is indented with a tab, and YAML allows only spaces", err, i+1)
		}
	}
	return err
}

// YAMLNode is YAML for a part of a document that is parsed already.
func YAMLNode(n *yaml.Node) (any, error) { return (&yamlReader{left: maxYAMLValues}).value(n, 0) }

const maxYAMLValues = 1 << 20

// yamlReader turns nodes into values. The library's own decoder takes quadratic time in the keys of a mapping.
type yamlReader struct {
	left int // how many more values there may be, long ones counting more
}

func (r *yamlReader) value(n *yaml.Node, depth int) (_ any, err error) {
	r.left -= 1 + len(n.Value)/16
	switch {
	case r.left < 0:
		return nil, errors.New("the document is too large after its YAML aliases are expanded")
	case depth > MaxDepth:
		return nil, errTooDeep
	case n.Kind == yaml.AliasNode:
		return r.value(n.Alias, depth+1)
	case n.Kind == yaml.MappingNode:
		return r.mapping(n, depth)
	case n.Kind == yaml.ScalarNode:
		return scalar(n)
	}
	list := make([]any, len(n.Content))
	for i, item := range n.Content {
		if list[i], err = r.value(item, depth+1); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// mapping lets a mapping's own keys win over those merged with <<.
func (r *yamlReader) mapping(n *yaml.Node, depth int) (any, error) {
	named := make(map[string]any, len(n.Content)/2)
	var merged []any
	for pair := range slices.Chunk(n.Content, 2) {
		key := cmp.Or(pair[0].Alias, pair[0])
		r.left -= len(key.Value) / 16
		v, err := r.value(pair[1], depth+1)
		list, isList := v.([]any)
		switch _, twice := named[key.Value]; {
		case err != nil:
			return nil, err
		case key.Kind != yaml.ScalarNode:
			return nil, fmt.Errorf("line %d: a key must be a string; put values such as {{ name }} in quotes", key.Line)
		case key.Tag == "!!merge" && isList:
			merged = append(merged, list...)
		case key.Tag == "!!merge":
			merged = append(merged, v)
		case twice:
			return nil, fmt.Errorf("line %d: duplicate key %q", key.Line, key.Value)
		default:
			named[key.Value] = v
		}
	}
	for _, other := range merged {
		table, ok := other.(map[string]any)
		if !ok {
			return nil, fmt.Errorf("line %d: << can only merge mappings", n.Line)
		}
		for name, v := range table {
			if _, own := named[name]; !own {
				named[name] = v
			}
		}
	}
	return named, nil
}

var (
	yamlTrue    = []string{"yes", "Yes", "YES", "on", "On", "ON"}
	yamlFalse   = []string{"no", "No", "NO", "off", "Off", "OFF"}
	leadingZero = lazy.Compile(`^[-+]?0[0-9_]+$`)
	decimal     = lazy.Compile(`^[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?$`)
)

func scalar(n *yaml.Node) (any, error) {
	switch plain := n.Style == 0; {
	case (plain || n.Tag == "!!bool") && (slices.Contains(yamlTrue, n.Value) || slices.Contains(yamlFalse, n.Value)):
		return slices.Contains(yamlTrue, n.Value), nil
	case n.Tag == "!!str", n.Tag == "!!binary", plain && leadingZero.MatchString(n.Value):
		return n.Value, nil
	case !strings.HasPrefix(n.Tag, "!!"):
		return nil, fmt.Errorf("line %d: unsupported tag %q", n.Line, n.Tag)
	case plain && decimal.MatchString(n.Value): // with all its digits
		return json.Number(n.Value), checkLimits(json.Number(n.Value), 0)
	}
	var v any
	if n.Decode(&v) != nil {
		return nil, fmt.Errorf("line %d: the value is not a valid %s", n.Line, n.Tag)
	}
	switch v := v.(type) {
	case int, int64, uint64, float64:
		return json.Number(fmt.Sprint(v)), nil
	case time.Time:
		return v.Format(time.RFC3339), nil
	}
	return v, nil
}
