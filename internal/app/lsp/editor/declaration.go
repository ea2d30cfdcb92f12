package editor

import (
	"path/filepath"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// Declaration is where the word at an offset is declared: a name of the site, or the beginning of the file that a text may name, from a
// folder. Whether there is such a file is for the caller to see.
func Declaration(names Names, folder string, src []byte, offset int) (at hcl.Range, known bool) {
	p := At(src, wordEnd(src, offset))
	switch {
	case p.Word == "" || p.Kind == Statement:
		return at, false
	case p.Kind == Label:
		if len(p.Head.Labels) > 0 || p.Head.Type != "task" && p.Head.Type != "hook" && p.Head.Type != "module" {
			return at, false
		}
		if at, known = names.Places["runbook."+p.Word]; !known {
			at, known = names.Places["module."+p.Word]
		}
		return at, known
	case p.Quoted:
		return hcl.Range{Filename: filepath.Join(folder, p.Word)}, true
	}
	runbook := ""
	if len(p.Blocks) > 0 && len(p.Blocks[0].Labels) > 0 {
		runbook = p.Blocks[0].Labels[0] + " "
	}
	for chain, more := p.Word, true; more; { // of host.web1.address the host is declared
		for _, name := range []string{runbook + chain, chain} {
			if at, known = names.Places[name]; known {
				return at, true
			}
		}
		end := strings.LastIndexByte(chain, '.')
		chain, more = chain[:max(end, 0)], end > 0
	}
	return at, false
}
