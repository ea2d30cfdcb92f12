package topic

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/stretchr/testify/require"
)

type ranked struct {
	module.Module
	topic traits.Topic
	rank  int
}

func (r ranked) Traits() traits.Traits { return traits.Traits{Topic: r.topic, Rank: r.rank} }

func TestGroupKeepsTheOrderOfTopicsAndLosesNoModule(t *testing.T) {
	named := func(name string) module.Module {
		return module.Define(module.Spec{Name: name}, module.Funcs[struct{}, struct{}]{})
	}
	require.Equal(t, []Topic{
		{"Guests", []string{"vm", "container", "added"}}, {Steps, []string{"drain"}}, {"Other modules", []string{"mine"}},
	}, Group([]module.Module{
		ranked{named("added"), traits.Guests, 0},
		ranked{named("container"), traits.Guests, 2},
		ranked{named("drain"), traits.Steps, 1},
		named("mine"),
		ranked{named("vm"), traits.Guests, 1},
	}))
}
