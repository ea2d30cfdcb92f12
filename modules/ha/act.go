package ha

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const commandTimeout = 60 * time.Second

// manager runs ha-manager on the acting node. Its own exit status can be relied on: it works in the foreground.
func manager(ctx context.Context, t module.Target, host string, args ...string) error {
	c := transport.Command{Argv: append([]string{"ha-manager"}, args...), Timeout: commandTimeout}
	_, err := members.Run(ctx, t, host, strings.Join(c.Argv, " "), c)
	return err
}

// read reads the HA files of the acting node anew.
func read(ctx context.Context, t module.Target, host string) (*ha.State, error) {
	return members.Read(ctx, t, host, ha.Read)
}

// awaitNodes waits until the CRM knows all nodes: before its first round it takes a cluster to have none, and refuses rules
// that keep resources apart (reference §5.2).
func awaitNodes(ctx context.Context, t module.Target, host string, timeout time.Duration) error {
	return t.WaitFor(ctx, module.Condition{
		Name: "the HA manager has registered all nodes", Timeout: timeout, Every: 2 * time.Second,
		Check: func(ctx context.Context) error {
			s, err := read(ctx, t, host)
			if err != nil {
				return err
			}
			if s.Manager == nil {
				return errors.New("the HA manager has not run yet (check: ha-manager status)")
			}
			for _, name := range t.Cluster().Nodes {
				if _, known := s.Manager.Nodes[name]; !known && slices.Contains(sortedLRMs(s), name) {
					return fmt.Errorf("the HA manager has not registered %s yet", name)
				}
			}
			return nil
		},
	})
}

func sortedLRMs(s *ha.State) []string {
	var names []string
	for name := range s.LRMs {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// awaitRules waits until Proxmox VE 9 has made rules of its groups, which it does by itself.
func awaitRules(ctx context.Context, t module.Target, host string, timeout time.Duration) error {
	_, err := awaitConversion(ctx, t, host, timeout)
	return err
}
