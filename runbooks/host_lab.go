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

// evalLab reads a node's attribute `lab`, which describes the node's hardware in a simulated cluster:
// lab = { cpus = 8, memory = "64G" }.
func (l *loader) evalLab(node attributes) (lab inventory.Lab) {
	var values map[string]cty.Value
	node.object("lab", &values)
	// Present the object's entries as HCL attributes, to reuse their typed readers and error messages.
	fields := attributes{from: hcl.Attributes{}, eval: node.eval, report: node.report}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		at := node.from["lab"].Expr.Range()
		fields.from[name] = &hcl.Attribute{Name: name, Expr: hcl.StaticExpr(values[name], at)}
		if names := []string{"cpus", "has", "memory", "storage"}; !slices.Contains(names, name) {
			l.report(diag.Error(diag.Unknown("attribute"),
				fmt.Sprintf("lab has no attribute %q.%s", name, suggestion(name, names)), at))
		}
	}
	fields.whole("cpus", 1, 4096, &lab.CPUs)
	lab.MemoryMiB = l.sizeInGiB(fields, "memory") * 1024
	lab.StorageGiB = l.sizeInGiB(fields, "storage")
	if _, _, given := fields.value("has"); given {
		fields.texts("has", &lab.Has)
		lab.Has = append([]string{}, lab.Has...) // nil would mean that the attribute is not set
	}
	return lab
}

// sizeInGiB reads a size such as "64G" or "2T". It returns 0 if the size is missing or invalid.
func (l *loader) sizeInGiB(fields attributes, name string) int {
	var text string
	at, given := fields.text(name, &text)
	match := labSize.FindStringSubmatch(text)
	if match == nil {
		if given {
			l.report(diag.Error("Invalid size", name+` must be a size in G or T, such as "64G".`, at))
		}
		return 0
	}
	size, _ := strconv.Atoi(match[1]) // the pattern allows only digits
	if match[2] == "T" {
		return size * 1024
	}
	return size
}
