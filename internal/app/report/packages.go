package report

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
)

// PackageSets lists the exact versions of a run: one table for all hosts that get the same.
func PackageSets(w io.Writer, p event.Packages, l Look) error {
	for _, set := range p.Grouped() {
		for _, g := range set.Groups {
			if len(g.Packages) == 0 {
				continue
			}
			title := "Package versions of " + set.Task + " on " + strings.Join(g.Hosts, ", ")
			if p.Tested != nil {
				title += ", as tested on " + p.Tested.By
			}
			rows := make([][]string, len(g.Packages))
			for i, v := range g.Packages {
				rows[i] = []string{v.Package, cmp.Or(v.Before, "(new)"), cmp.Or(v.After, "(removed)")}
			}
			if _, err := fmt.Fprintf(w, "\n%s:\n", title); err != nil {
				return err
			}
			if err := Table(w, []string{"package", "from", "to"}, rows, l); err != nil {
				return err
			}
		}
	}
	return nil
}
