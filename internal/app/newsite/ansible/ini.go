package ansible

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

var sectionLine = lazy.Compile(`^\[([^:\]\s]+)(?::(\w+))?\]\s*(?:#.*)?$`)

func (inv *Inventory) readINI(path, text string) error {
	g, kind := inv.group(ungroupedGroup), ""
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		if m := sectionLine.FindStringSubmatch(line); m != nil {
			g, kind = inv.group(m[1]), m[2]
			continue
		}
		switch err := inv.readLine(g, kind, line); {
		case err == nil:
		case (kind == "" || kind == "hosts") && line[0] != '[': // after a broken header, hosts would land in the wrong group
			inv.skipHosts(g, strings.Fields(line)[0], fmt.Errorf("%s: line %d: %w", path, i+1, err))
		default:
			return fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return nil
}

// readLine quotes no value in its errors: it may be a password.
func (inv *Inventory) readLine(g *group, kind, line string) error {
	if kind == "vars" {
		return assign(g.inline, line)
	}
	words, err := splitWords(line)
	if err != nil {
		return err
	}
	if len(words) == 0 {
		return nil
	}
	switch kind {
	case "children":
		if len(words) != 1 {
			return errors.New("expected the name of one group")
		}
		return g.addChild(inv.group(words[0]))
	case "", "hosts":
		vars := variables{}
		for _, word := range words[1:] {
			if err := assign(vars, word); err != nil {
				return err
			}
		}
		return inv.addHosts(g, words[0], vars)
	}
	return fmt.Errorf("unknown section [%s:%s]: use :vars or :children", g.name, kind)
}

func assign(vars variables, text string) error {
	name, value, ok := strings.Cut(text, "=")
	if !ok {
		return errors.New("expected NAME=VALUE; put a value with spaces in quotes")
	}
	vars[strings.TrimSpace(name)] = literal(strings.TrimSpace(value))
	return nil
}

var wordPart = lazy.Compile(`^(?:([^\s'"\\#]+)|\\(.)|'([^']*)'|"((?:[^"\\]|\\.)*)")`)

// splitWords follows Python's shlex, not a shell: nothing is expanded, and # starts a comment inside a word too.
func splitWords(line string) (words []string, err error) {
	unescape := strings.NewReplacer(`\"`, `"`, `\\`, `\`)
	for line = " " + line; ; {
		rest := strings.TrimLeft(line, " \t")
		if rest == "" || rest[0] == '#' {
			return words, nil
		}
		m := wordPart.FindStringSubmatch(rest)
		if m == nil {
			return nil, errors.New("a quote is not closed")
		}
		if len(rest) < len(line) {
			words = append(words, "")
		}
		words[len(words)-1] += m[1] + m[2] + m[3] + unescape.Replace(m[4])
		line = rest[len(m[0]):]
	}
}

var (
	pythonToken = lazy.Compile(`'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|#.*|,\s*[\])}]|[()]|\b[A-Za-z]+`)
	pythonWords = map[string]string{"True": "true", "False": "false", "None": "null", "(": "[", ")": "]", "]": "]", "}": "}"}
)

// literal reads a value as Ansible does: as a Python literal if it is one, otherwise as text. So True is a boolean, and true is not.
func literal(text string) any {
	asJSON := pythonToken.ReplaceAllStringFunc(text, func(token string) string {
		switch token[0] {
		case '#':
			return ""
		case '\'', '"':
			plain := strings.NewReplacer(`\\`, `\`, `\'`, `'`, `\"`, `"`, `\n`, "\n", `\t`, "\t").Replace(token[1 : len(token)-1])
			quoted, _ := json.Marshal(plain) // a string always encodes
			return string(quoted)
		case ',':
			token = token[len(token)-1:]
		}
		if word, ok := pythonWords[token]; ok {
			return word
		}
		return "?" // a name: no literal
	})
	if v, err := input.JSON([]byte(asJSON)); err == nil {
		return v
	}
	if tuple, err := input.JSON([]byte("[" + asJSON + "]")); err == nil && strings.Contains(asJSON, ",") {
		return tuple
	}
	return text
}
