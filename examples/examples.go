// Package examples embeds the example sites, one for each folder, for pxrun init --example.
//
// The comment at the top of an example's site.hcl is its description: the first sentence is the summary, and the
// indented lines that call pxrun are the commands to try in its folder.
package examples

import (
	"embed"
	"io/fs"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

//go:embed */[^.]*
var files embed.FS

// Example is a whole site.
type Example struct {
	Name     string
	Summary  string
	Commands []string
	Files    fs.FS
}

// All lists the examples by name.
func All() (all []Example) {
	folders, _ := files.ReadDir(".") // embedded files cannot fail to be read
	for _, folder := range folders {
		e := Example{Name: folder.Name()}
		e.Files, _ = fs.Sub(files, e.Name)
		text, _ := fs.ReadFile(e.Files, "site.hcl")
		e.Summary, e.Commands = describe(string(text))
		all = append(all, e)
	}
	return all
}

// Find returns the example with this name.
func Find(name string) (Example, bool) {
	return lists.Find(All(), func(e Example) bool { return e.Name == name })
}

var (
	command     = lazy.Compile(`^#   ((?:\w+=\S+ )*pxrun .*)`)
	sentenceEnd = lazy.Compile(`[.:;]( |$)`)
)

func describe(site string) (summary string, commands []string) {
	var prose []string
	for line := range strings.Lines(site) {
		if !strings.HasPrefix(line, "#") {
			break
		}
		if m := command.FindStringSubmatch(line); m != nil {
			commands = append(commands, m[1])
		} else {
			prose = append(prose, strings.Fields(line[1:])...)
		}
	}
	return sentenceEnd.Compiled().Split(strings.Join(prose, " "), 2)[0], commands
}
