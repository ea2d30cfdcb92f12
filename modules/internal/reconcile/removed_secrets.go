package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// unwantedSecrets are the secrets of Stores that a task lists in remove.
func (p *Planner[A]) unwantedSecrets(want object.Object) []string {
	return lists.Filter(slices.Sorted(maps.Keys(p.Stores)), func(name string) bool {
		value, declared := want.Values[name]
		return declared && value == ""
	})
}

// secretProbes lets the reads of removedSecrets travel with the reads that choose the session's node.
func (p *Planner[A]) secretProbes(t module.Target, a A) (probes []module.Probe) {
	if p.Stores == nil {
		return nil
	}
	wanted, _ := p.Objects(t.Task(), a) // the plan reports the error
	for _, want := range wanted {
		for _, name := range p.unwantedSecrets(want) {
			for _, node := range members.Probes(t) {
				probes = append(probes, node, module.Probe{Host: node.Host, Command: p.Stores[name](want.Key)})
			}
		}
	}
	return probes
}

// removedSecrets finds the stored secrets that a task lists in remove.
func (p *Planner[A]) removedSecrets(ctx context.Context, s *Session, step Step) (diffs []object.Difference, _ error) {
	if p.Stores == nil {
		return nil, nil
	}
	for _, name := range p.unwantedSecrets(step.Want) {
		if step.Have[name] != "" {
			continue
		}
		read := p.Stores[name](step.Want.Key)
		r, err := s.Conn.Run(ctx, read)
		if err == nil && r.Exit != 1 {
			err = r.Err(read)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot check for the %s of %s %s: %s: %w", name, p.Noun, step.Want.Key, s.Node, err)
		}
		if r.Exit == 1 {
			diffs = append(diffs, object.Difference{Name: name, Have: secret.Masked})
		}
	}
	return diffs, nil
}
