package machine

import (
	"maps"
	"slices"
)

// dpkgVerify is dpkg --verify. Files that differ do not make it fail.
func (p *Proc) dpkgVerify(names []string) (status int) {
	all := p.Machine.selection()
	if len(names) == 0 {
		names = all.names()
	}
	for _, name := range names {
		pkg, ok := all[name]
		if !ok {
			status = p.quit(1, "dpkg: package '%s' is not installed", name)
		}
		p.verifyFiles(pkg.Conffiles, "c")
		p.verifyFiles(pkg.Files, " ")
	}
	return status
}

func (p *Proc) verifyFiles(files map[string]string, kind string) {
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if text, err := p.view.ReadFile(path); err != nil {
			p.Printf("missing   %s %s\n", kind, path)
		} else if string(text) != files[path] {
			p.Printf("??5?????? %s %s\n", kind, path)
		}
	}
}
