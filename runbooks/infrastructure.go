package runbooks

import (
	"fmt"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

var serverRole = lazy.Compile(`^(qdevice|gateway|dns|access|storage:[A-Za-z][\w.-]*|guest:[1-9]\d{2,8})$`)

// infrastructureOf evaluates a cluster's attribute `infrastructure`, which names the guests that the cluster itself
// needs, such as a router or a storage server. It returns their roles by guest ID.
func (l *loader) infrastructureOf(c *clusterDecl) map[int][]string {
	attribute := c.content.Attributes["infrastructure"]
	if attribute == nil {
		return nil
	}
	given := l.eval(attribute.Expr, scope{})
	if !given.IsWhollyKnown() || given.IsNull() {
		return nil
	}
	refuse := func(detail string) { l.report(diag.Error(diag.WrongType, detail, attribute.Expr.Range())) }
	byGuest, err := convert.Convert(given, cty.Map(cty.List(cty.String)))
	if err != nil || given.ContainsMarked() {
		refuse(`infrastructure must map guest IDs to lists of roles, such as { "200" = ["storage:tank"] }.`)
		return nil
	}
	declared := map[int][]string{}
	for key, roles := range byGuest.Elements() {
		id, err := strconv.Atoi(key.AsString())
		if err != nil || id < firstGuestID || roles.IsNull() {
			refuse(fmt.Sprintf("In the \"infrastructure\" argument, %q must be a guest ID with a list of roles.", key.AsString()))
			continue
		}
		for _, role := range roles.AsValueSlice() {
			if role.IsNull() || !serverRole.MatchString(role.AsString()) {
				refuse(fmt.Sprintf("Guest %d has an unknown role. Use qdevice, gateway, dns, access, storage:ID or guest:ID.", id))
				continue
			}
			declared[id] = append(declared[id], role.AsString())
		}
	}
	return declared
}
