package runbooks

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/zclconf/go-cty/cty"
)

// People who come from Ansible write "{{ name }}" in strings. That is valid HCL, but would reach the host unexpanded. Other
// programs use the same form for their own templates, so this file warns only of names for which pxrun has a value.

// jinjaVariable matches {{ name }} and {{ var.name }}.
var jinjaVariable = lazy.Compile(`\{\{\s*(?:var\.)?(\w+)\s*\}\}`)

// proxmoxPlaceholders are expanded by Proxmox VE itself, in the notes of a backup.
var proxmoxPlaceholders = []string{"{{cluster}}", "{{node}}", "{{vmid}}", "{{guestname}}"}

// warnOfJinja checks all strings in the site's files.
func (l *loader) warnOfJinja() {
	for _, name := range l.src.order {
		file := l.src.files[name]
		if body, ok := file.Body.(*hclsyntax.Body); ok && bytes.Contains(file.Bytes, []byte("{{")) {
			l.report(hclsyntax.VisitAll(body, l.jinjaWarningForLiteral))
		}
	}
}

// jinjaWarningForLiteral returns a warning if n is a string with a placeholder that has an equivalent in HCL.
func (l *loader) jinjaWarningForLiteral(n hclsyntax.Node) hcl.Diagnostics {
	literal, ok := n.(*hclsyntax.LiteralValueExpr)
	if !ok || literal.Val.Type() != cty.String || !literal.Val.IsKnown() {
		return nil
	}
	for _, match := range jinjaVariable.FindAllStringSubmatch(literal.Val.AsString(), -1) {
		placeholder, name := match[0], match[1]
		if reference := l.referenceForPlaceholder(placeholder, name); reference != "" {
			detail := fmt.Sprintf("%s is not expanded and stays in the string. To insert the value, write ${%s}.", placeholder, reference)
			return diag.Warning("Jinja syntax", detail, literal.Range())
		}
	}
	return nil
}

// referenceForPlaceholder returns the HCL reference that the user probably meant, or "".
func (l *loader) referenceForPlaceholder(placeholder, name string) string {
	switch {
	case l.variableBy[name] != nil && !slices.Contains(proxmoxPlaceholders, placeholder):
		return "var." + name
	case name == "item":
		return "each.value"
	case name == "inventory_hostname":
		return "self.name"
	}
	return ""
}
