package editor

import (
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/runbooks/stock"
)

var escapeSnippet = strings.NewReplacer(`\`, `\\`, "$", `\$`)

// ScriptFiles completes the path of a script with Lua files and folders. list reads a folder, relative to the edited file.
func ScriptFiles(p Place, list func(dir string) []fs.DirEntry) []Item {
	moduleSource := p.Attribute == "source" && len(p.Blocks) == 1 && p.Blocks[0].Type == "module"
	if !p.Quoted || p.Attribute != "script" && !moduleSource {
		return nil
	}
	dir, begun := path.Split(p.Word)
	var items []Item
	for _, entry := range list(dir) {
		name := entry.Name()
		switch {
		case !strings.HasPrefix(name, begun), strings.HasPrefix(name, "."):
			continue
		case entry.IsDir():
			name += "/"
		case path.Ext(name) != ".lua", strings.HasSuffix(name, "_test.lua"), strings.HasSuffix(name, ".d.lua"):
			continue
		}
		items = append(items, Item{Label: dir + name, Kind: Word, Insert: escapeSnippet.Replace(dir + name)})
	}
	return items
}

// ScriptArguments completes a key in the args of a built-in script. It returns nothing at any other place.
func ScriptArguments(src []byte, offset int) []Item {
	p := At(src, offset)
	if p.Attribute != "args" || p.Quoted {
		return nil
	}
	start := offset - len(p.Word)
	before := strings.TrimRight(string(src[:start]), " \t")
	if !strings.ContainsAny(before[len(before)-1:], "{,\n") {
		return nil
	}
	scopes := scopesAt(src, start)
	if len(scopes) < 2 {
		return nil
	}
	block, given := scopes[len(scopes)-2], scopes[len(scopes)-1]
	name, builtIn := strings.CutPrefix(block["script"], schema.BuiltIn)
	script, found := stock.FindScript(name)
	if !builtIn || !found {
		return nil
	}
	var items []Item
	for _, arg := range script.Args {
		if _, used := given[arg.Name]; !used && strings.HasPrefix(arg.Name, p.Word) {
			items = append(items, Item{Label: arg.Name, Doc: arg.Doc, Kind: Attribute, Insert: arg.Name + ` = "$0"`})
		}
	}
	return items
}

// scopesAt returns the assignments in each pair of braces around an offset, outermost first. Values other than strings are "".
func scopesAt(src []byte, offset int) (around []map[string]string) {
	tokens, _ := hclsyntax.LexConfig(src, "", hcl.InitialPos) // syntax errors are reported elsewhere
	open := []map[string]string{{}}
	for i, t := range tokens {
		if around == nil && t.Range.Start.Byte >= offset {
			around = slices.Clone(open)
		}
		switch {
		case t.Type == hclsyntax.TokenOBrace:
			open = append(open, map[string]string{})
		case t.Type == hclsyntax.TokenCBrace && len(open) > 1:
			open = open[:len(open)-1]
		case t.Type == hclsyntax.TokenEqual && i > 0:
			open[len(open)-1][string(tokens[i-1].Bytes)], _ = openText(tokens[i:min(i+3, len(tokens))])
		}
	}
	return around
}
