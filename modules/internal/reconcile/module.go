package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Outputs are those of a kind that has none of its own.
type Outputs struct {
	ID string `hcl:"id" doc:"The name of the object in Proxmox VE."`
}

// Define makes the module of a kind. The name and scope of spec come from the kind.
func Define[A any](spec module.Spec, k Kind[A]) module.Module {
	p := NewPlanner(k)
	known := func(t module.Target, a A) Outputs {
		if all, _ := p.Objects(t.Task(), a); len(all) > 0 { // the plan reports the error
			return Outputs{ID: all[0].Key}
		}
		return Outputs{}
	}
	return DefineWith(spec, p, module.Funcs[A, Outputs]{
		Probes: p.secretProbes,
		Known:  known,
		Read:   func(_ context.Context, t module.Target, a A) (Outputs, error) { return known(t, a), nil },
	})
}

// DefineWith is Define for a kind with outputs or probes of its own. funcs.Plan may be nil.
func DefineWith[A, O any](spec module.Spec, p *Planner[A], funcs module.Funcs[A, O]) module.Module {
	spec.Name, spec.Scope = p.Name, module.PerCluster
	if p.perNode() {
		spec.Scope = module.PerHost
	}
	if funcs.Plan == nil {
		funcs.Plan = func(ctx context.Context, t module.Target, a A) ([]module.Change, error) {
			s, err := p.Open(ctx, t)
			if err != nil {
				return nil, err
			}
			return p.Plan(ctx, s, a)
		}
	}
	return &kindModule[A]{module.Define(spec, funcs), p}
}

// Open starts the session for a task of the kind.
func (p *Planner[A]) Open(ctx context.Context, t module.Target) (*Session, error) {
	if p.perNode() {
		return OpenOn(ctx, t, t.Host().Name, p.Noun)
	}
	return Open(ctx, t, p.Noun+" "+t.Task())
}

type kindModule[A any] struct {
	module.Module
	planner *Planner[A]
}

// Declares implements module.Declarer.
func (m *kindModule[A]) Declares(t module.Target, args any) []string {
	a, _ := args.(*A)
	all, _ := m.planner.Objects(t.Task(), *a) // the plan reports the error
	return lists.Map(all, func(o object.Object) string { return m.planner.ID(t.Host().Name, o.Key) })
}

// Known implements module.Foreseer.
func (m *kindModule[A]) Known(t module.Target, args any) any {
	return m.Module.(module.Foreseer).Known(t, args)
}

// Existing implements object.Source.
func (m *kindModule[A]) Existing(ctx context.Context, node string, conn transport.Conn) ([]object.Declared, error) {
	return m.planner.Existing(ctx, node, conn)
}

// Existing returns the tasks that declare what a cluster has of the kind.
func (p *Planner[A]) Existing(ctx context.Context, node string, conn transport.Conn) (tasks []object.Declared, err error) {
	s := &Session{Node: node, Conn: conn}
	listed, err := s.List(ctx, p.Collection)
	if err != nil {
		return nil, err
	}
	all := make(object.Objects, len(listed))
	for _, key := range slices.Sorted(maps.Keys(listed)) {
		if all[key], err = s.complete(ctx, p.Collection, key, listed[key]); err != nil {
			return nil, err
		}
		if !p.protected(key, all[key]) {
			tasks = append(tasks, p.Declare(node, key, all[key]))
		}
	}
	if p.Import != nil {
		tasks = p.Import(s, all, tasks)
	}
	return tasks, nil
}

// Declare is the usual task for an existing object.
func (p *Planner[A]) Declare(node, key string, have object.Values) object.Declared {
	task := object.Declared{Name: key, IDs: []string{p.ID(node, key)}}
	if p.Omit != nil {
		have = maps.Clone(have)
		task.Notes = p.Omit(key, have)
	}
	var secrets []string
	task.Args, secrets = p.fields().Declare(key, p.parameters(have))
	for _, name := range secrets {
		task.Notes = append(task.Notes, fmt.Sprintf("%s of %s %s is a secret and is not imported", name, p.Noun, key))
	}
	return task
}
