package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
)

// poolGrants are the ACL entries that pass on to the pools below their paths.
func poolGrants(st state) (found []grant) {
	for _, key := range slices.Sorted(maps.Keys(st[acls.Name])) {
		if g := parseGrant(key); strings.HasPrefix(g.path+"/", "/pool/") && st[acls.Name][key]["propagate"] != "0" {
			found = append(found, g)
		}
	}
	return found
}

// undeclaredPools lists the pools that no task declares, and that extend such an entry to their members.
func undeclaredPools(st state, tasks rights.Tasks) (found []rights.Right) {
	named := rights.Tasks(lists.Map(tasks.Of(pools.Name), normalTask)).Index("id")
	grants, keep := poolGrants(st), tasks.Of(completeName).Values("keep")
	for _, id := range slices.Sorted(maps.Keys(st[pools.Name])) {
		path, pool := "/pool/"+id, st[pools.Name][id]
		members := membersOf(pool)
		inherited := lists.Filter(grants, func(g grant) bool { return strings.HasPrefix(path, g.path+"/") })
		known := named(id).Judge(rights.With{"id": id}).Settled() || rights.Kept(keep, path)
		if known || len(members) == 0 || len(inherited) == 0 {
			continue
		}
		given := lists.Map(inherited, func(g grant) string { return g.kind + " " + g.subject + " the role " + g.role })
		found = append(found, rights.Right{
			Object: pools.ID("", id),
			Text:   fmt.Sprintf("pool %s exists, and gives %s on %s", id, few(given), few(members)),
			Stays:  "declare the pool, or remove it",
		})
	}
	return found
}
