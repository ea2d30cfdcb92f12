package siteimport

import (
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
)

// guestsOf writes which guests a node has, for a recovery: most backups do not tell.
func (w *writer) guestsOf(node *hclwrite.Body, name string) {
	if w.Storage == nil {
		return
	}
	var ids []int64
	for _, g := range w.Storage.Guests {
		if id, err := strconv.ParseInt(g.ID, 10, 64); err == nil && g.Node == name {
			ids = append(ids, id)
		}
	}
	if len(ids) > 0 {
		slices.Sort(ids)
		node.SetAttributeValue("guests", cty.TupleVal(lists.Map(ids, cty.NumberIntVal)))
	}
}
