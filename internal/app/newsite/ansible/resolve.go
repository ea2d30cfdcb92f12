package ansible

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// Why a variable is left out.
var (
	errSecret   = errors.New("it is encrypted or looks like a secret; declare a \"secret\" block for it")
	errTemplate = errors.New("it is a Jinja template; write it as an HCL expression")
	errLarge    = errors.New("it is too large for a site; read it from a file")
)

const (
	jinjaString = `'[^'\\]*'|"[^"\\]*"`
	jinjaPath   = `[A-Za-z_]\w*(?:\.\w+|\['[\w-]+'\]|\["[\w-]+"\])*`
)

var (
	// jinja matches a raw block, an expression, or the start of any other markup.
	jinja = lazy.Compile(`(?s)\{%\s*raw\s*%\}(.*?)\{%\s*endraw\s*%\}|\{\{\s*((?:` + jinjaString + `|[^'"])*?)\s*\}\}|\{[{%#]`)
	// The expressions that are understood.
	constant  = lazy.Compile(`^(?:` + jinjaString + `|\d+)$`)
	variable  = lazy.Compile(`^(` + jinjaPath + `)(?:\s*\|\s*d(?:efault)?\(\s*(` + jinjaString + `|\d+|` + jinjaPath + `)\s*\))?$`)
	homeFirst = lazy.Compile(`^\{\{\s*lookup\(\s*['"](?:ansible\.builtin\.)?env['"]\s*,\s*['"]HOME['"]\s*\)\s*\}\}/`)
	pathStep  = lazy.Compile(`[\w-]+`)
)

const (
	// maxReferences ends variables that refer to each other.
	maxReferences = 1000
	maxText       = 64 << 10
)

// scope is what the templates of one host can see.
type scope struct {
	vars variables
	// complete says that no variable can be hidden in a file that was not read, so that a default may be taken.
	complete bool
	// secrets are the values of secret variables. They are as secret under any other name.
	secrets map[string]bool
}

// resolve replaces the simple templates in the value of a variable. It refuses other templates, and secrets.
func (s scope) resolve(name string, value any) (any, error) {
	return (&resolver{s, maxReferences}).value(name, value)
}

type resolver struct {
	scope
	left int
}

func (r *resolver) value(name string, value any) (_ any, err error) {
	switch v := value.(type) {
	case nil, bool:
		return v, nil
	case string:
		if value, err = r.text(v); err != nil && (secret.ByName(name, "") || secret.InText(v)) {
			return nil, errSecret
		}
	case []any:
		list := make([]any, len(v))
		for i := range v {
			if list[i], err = r.value(name, v[i]); err != nil {
				return nil, err
			}
		}
		return list, nil
	case variables:
		if text, ok := v["__ansible_unsafe"].(string); ok { // !unsafe in JSON
			return r.value(name, escape(text))
		}
		value, err = r.object(v)
	}
	text, isText := value.(string)
	_, isSwitch := value.(bool)
	isSwitch = isSwitch || isText && slices.Contains([]string{"", "yes", "no", "true", "false"}, text)
	switch {
	case err != nil:
		return nil, err
	case !isSwitch && secret.ByName(name, text), secret.InText(text), secret.LooksRandom(text), r.secrets[text]:
		return nil, errSecret
	}
	return value, nil
}

func (r *resolver) object(v variables) (_ any, err error) {
	object := variables{}
	_, isPair := v["value"] // such as { name: DB_PASSWORD, value: … }
	for _, key := range slices.Sorted(maps.Keys(v)) {
		name := key
		if isPair && key == "value" {
			name = cmp.Or(textOf(v["name"]), textOf(v["key"]), textOf(v["option"]))
		} else if isPair && key == "key" {
			name = ""
		}
		if object[key], err = r.value(name, v[key]); err != nil {
			return nil, err
		}
	}
	return object, nil
}

func textOf(value any) string {
	text, _ := value.(string)
	return text
}

// escape makes a template that yields text as it is.
func escape(text string) string { return strings.ReplaceAll(text, "{", "{{ '{' }}") }

func (r *resolver) text(text string) (any, error) {
	var out strings.Builder
	done := 0
	for _, m := range jinja.Compiled().FindAllStringSubmatchIndex(text, -1) {
		out.WriteString(text[done:m[0]])
		done = m[1]
		if m[2] >= 0 {
			out.WriteString(text[m[2]:m[3]])
			continue
		}
		if m[4] < 0 {
			return nil, errTemplate
		}
		v, err := r.expression(text[m[4]:m[5]])
		if err != nil || m[1]-m[0] == len(text) { // alone, it keeps its type
			return v, err
		}
		switch v.(type) {
		case string, json.Number:
			fmt.Fprint(&out, v)
		default: // Python writes the others in its own way
			return nil, errTemplate
		}
		if out.Len() > maxText {
			return nil, errLarge
		}
	}
	if out.WriteString(text[done:]); out.Len() > maxText {
		return nil, errLarge
	}
	return out.String(), nil
}

func (r *resolver) expression(text string) (any, error) {
	if constant.MatchString(text) {
		return literal(text), nil
	}
	m := variable.FindStringSubmatch(text)
	if r.left--; r.left < 0 || m == nil {
		return nil, errTemplate
	}
	name, value, known := r.lookUp(m[1])
	switch {
	case known:
		return r.value(name, value)
	case secret.ByName(name, ""):
		return nil, errSecret
	case m[2] != "" && r.complete && name == m[1] && !setAtRunTime.MatchString(name):
		return r.expression(m[2])
	}
	return nil, errTemplate
}

// setAtRunTime matches facts, and the variables that Ansible makes up.
var setAtRunTime = lazy.Compile(`^(ansible_|inventory_|play|role_)|^(item|groups|group_names|hostvars|vars|omit)$`)

// lookUp follows a path such as net.pve['mgmt']. name is its last step, or an earlier one that names a secret.
func (s scope) lookUp(path string) (name string, value any, known bool) {
	value = s.vars
	for _, step := range pathStep.FindAllString(path, -1) {
		if !secret.ByName(name, "") {
			name = step
		}
		object, _ := value.(variables)
		value, known = object[step]
	}
	return name, value, known
}

// collectSecrets adds the values of secret variables to s.secrets, and of those that they merely refer to.
func (s scope) collectSecrets(name string, value any) {
	const shortest = 6 // shorter ones, such as "none", are in many variables by chance
	switch v := value.(type) {
	case variables:
		for key, inner := range v {
			s.collectSecrets(key, inner)
		}
	case []any:
		for _, item := range v {
			s.collectSecrets(name, item)
		}
	case string:
		if !isPassword.MatchString(name) || !secret.ByName(name, v) {
			return
		}
		if text := s.follow(v); len(text) >= shortest || text != v && text != "" {
			s.secrets[text] = true
		}
	}
}

// isPassword tells a secret itself from a name or an id that belongs to one.
var isPassword = lazy.Compile(`(?i)(pass|passw(or)?d|passphrase|secret|token|.key)$`)

// follow returns the text at the end of a chain of plain references.
func (s scope) follow(text string) string {
	for range maxReferences {
		m := jinja.FindStringSubmatch(text)
		if m == nil || m[0] != text {
			break
		}
		path, _, _ := strings.Cut(m[2], "|")
		_, value, _ := s.lookUp(path)
		if textOf(value) == "" {
			break
		}
		text = textOf(value)
	}
	return text
}
