package stock

import (
	"embed"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// ModulePrefix begins the names under which scripts require built-in modules: require("pxrun.members").
const ModulePrefix = "pxrun."

//go:embed gates/*.lua lua/*.lua
var lua embed.FS

// Script is a built-in Lua file. All but its source is read from the comment at its head.
type Script struct {
	// Name is what follows schema.BuiltIn in a path; of a module it is what require takes.
	Name string
	// Summary is one sentence, Doc the paragraphs after it.
	Summary, Doc string
	Args         []Arg
	Source       []byte
}

// Arg is a value that a script takes from its task's args.
type Arg struct{ Name, Doc string }

// Scripts are the built-in gates, by name.
func Scripts() []Script { return read("gates", "") }

// Modules are what the built-in scripts share. Any other script can require them, too.
func Modules() []Script { return read("lua", ModulePrefix) }

// FindScript finds a built-in gate or module by its name.
func FindScript(name string) (Script, bool) {
	for _, s := range append(Scripts(), Modules()...) {
		if s.Name == name {
			return s, true
		}
	}
	return Script{}, false
}

func read(folder, prefix string) []Script {
	entries, err := lua.ReadDir(folder)
	if err != nil {
		return nil
	}
	var scripts []Script
	for _, e := range entries {
		source, err := lua.ReadFile(path.Join(folder, e.Name()))
		if err != nil {
			continue
		}
		s := head(string(source))
		s.Name, s.Source = prefix+strings.TrimSuffix(e.Name(), ".lua"), source
		scripts = append(scripts, s)
	}
	slices.SortFunc(scripts, func(a, b Script) int { return strings.Compare(a.Name, b.Name) })
	return scripts
}

var argument = lazy.Compile(`^@arg (\w+)\s+(.+)$`)

// head reads the comment at the head of a script: a sentence, paragraphs, and a line "@arg NAME DOC" for each argument.
func head(source string) Script {
	var s Script
	var doc []string
	for line := range strings.Lines(source) {
		text, comment := strings.CutPrefix(strings.TrimRight(line, "\n"), "--")
		if !comment {
			break
		}
		text = strings.TrimPrefix(text, " ")
		if found := argument.FindStringSubmatch(text); found != nil {
			s.Args = append(s.Args, Arg{Name: found[1], Doc: found[2]})
			continue
		}
		if s.Summary == "" {
			s.Summary = text
			continue
		}
		doc = append(doc, text)
	}
	s.Doc = strings.TrimSpace(strings.Join(doc, "\n"))
	return s
}
