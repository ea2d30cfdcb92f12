package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

var labSize = lazy.Compile(`^([1-9]\d{0,5}) ?([GT])(?:i?B)?$`)

// evalLab reads the attribute lab of a node.
func (l *loader) evalLab(node attributes) (lab inventory.Lab) {
	var parts map[string]cty.Value
	node.object("lab", &parts)
	a := attributes{hcl.Attributes{}, node.eval, node.report}
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		at := node.from["lab"].Expr.Range()
		a.from[name] = &hcl.Attribute{Name: name, Expr: hcl.StaticExpr(parts[name], at)}
		if names := []string{"cpus", "has", "memory", "storage"}; !slices.Contains(names, name) {
			l.report(diag.Error(diag.Unknown("attribute"),
				fmt.Sprintf("lab has no attribute %q.%s", name, suggestion(name, names)), at))
		}
	}
	gibs := func(name string) int {
		var text string
		at, given := a.text(name, &text)
		m := labSize.FindStringSubmatch(text)
		if m == nil {
			if given {
				l.report(diag.Error("Invalid size", name+` must be a size in G or T, such as "64G".`, at))
			}
			return 0
		}
		n, _ := strconv.Atoi(m[1]) // digits
		return n << map[string]int{"T": 10}[m[2]]
	}
	a.whole("cpus", 1, 4096, &lab.CPUs)
	lab.MemoryMiB, lab.StorageGiB = gibs("memory")<<10, gibs("storage")
	if _, _, given := a.value("has"); given {
		a.texts("has", &lab.Has)
		lab.Has = append([]string{}, lab.Has...) // an empty list is not nil
	}
	return lab
}
