package ha

import (
	"cmp"
	"context"
	"fmt"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

func (a haResourceArgs) declares(string) []string {
	return lists.Map(a.Resources, func(sid string) string { return "ha/" + sid })
}

// declares includes the rule that a group is on Proxmox VE 9, also one that an upgrade has converted.
func (a haGroupArgs) declares(task string) []string {
	name := cmp.Or(a.Name, task)
	return []string{"ha/group:" + name, "ha/rule:" + name, "ha/rule:" + migratedPrefix + name}
}

func (a haRuleArgs) declares(task string) []string {
	return []string{"ha/rule:" + cmp.Or(a.Name, task)}
}

var (
	listResources = lister("resources", func(s *ha.State) []ha.Resource { return s.Resources }, func(r ha.Resource) string { return r.SID })
	listGroups    = lister("groups", func(s *ha.State) []ha.Group { return s.Groups }, func(g ha.Group) string { return "group:" + g.Name })
	listRules     = lister("rules", func(s *ha.State) []ha.Rule { return s.Rules }, func(r ha.Rule) string { return "rule:" + r.ID })
)

func lister[T any](
	part string, all func(*ha.State) []T, name func(T) string,
) func(context.Context, string, transport.Conn) ([]string, error) {
	return func(ctx context.Context, node string, conn transport.Conn) (ids []string, err error) {
		state, err := ha.Read(ctx, node, conn)
		if err != nil {
			return nil, err
		}
		if why, bad := state.Unread[part]; bad {
			return nil, fmt.Errorf("%s: reading HA's %s failed: %s", node, part, why)
		}
		return lists.Map(all(state), func(one T) string { return "ha/" + name(one) }), nil
	}
}
