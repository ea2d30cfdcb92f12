package ha

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/object"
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
	listResources = lister("resources", func(s *ha.State, all *object.Declared) {
		for _, r := range s.Resources {
			all.Add("ha/"+r.SID, "an HA resource whose requested state is "+r.State)
		}
	})
	listGroups = lister("groups", func(s *ha.State, all *object.Declared) {
		for _, g := range s.Groups {
			all.Add("ha/group:"+g.Name, fmt.Sprint("an HA group of the nodes ", g.Nodes))
		}
	})
	listRules = lister("rules", func(s *ha.State, all *object.Declared) {
		for _, r := range s.Rules {
			all.Add("ha/rule:"+r.ID, "an HA rule of type "+r.Type+" for "+strings.Join(r.Resources, ", "))
		}
	})
)

func lister(
	part string, add func(*ha.State, *object.Declared),
) func(context.Context, string, transport.Conn) (object.Declared, error) {
	return func(ctx context.Context, node string, conn transport.Conn) (all object.Declared, err error) {
		state, err := ha.Read(ctx, node, conn)
		if err != nil {
			return all, err
		}
		if why, bad := state.Unread[part]; bad {
			return all, fmt.Errorf("%s: cannot read the HA %s: %s", node, part, why)
		}
		add(state, &all)
		return all, nil
	}
}
