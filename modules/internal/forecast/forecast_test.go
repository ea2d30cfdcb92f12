package forecast_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func TestAModuleOfTheSiteMayBringAnythingToItsHost(t *testing.T) {
	earlier := forecast.Of(&testkit.Target{Earlier: []module.Planned{
		traits.Planned("repository", forecast.Sources, module.Change{Host: "pve1"}),
		traits.Planned("tunable", forecast.Opaque, module.Change{Host: "pve2"}),
	}})
	require.Empty(t, earlier.On("pve1").MayBring(forecast.Installs, "it"))
	require.NotEmpty(t, earlier.On("pve2").MayBring(forecast.Installs, "it"))
}

func TestAChangeCarriesSeveralValues(t *testing.T) {
	c := module.Change{Intent: forecast.Storage{ID: "nas"}, Action: module.Update}
	forecast.Add(&c, forecast.Installs)
	forecast.Add(&c, forecast.Fields{"a": "", "b": "2"})
	own := forecast.Own(forecast.Joins, c)
	require.Equal(t, module.Update, own.Storage("nas"))
	require.True(t, own.Will(forecast.Installs) && own.Will(forecast.Joins) && !own.Will(forecast.Opaque))
	fields, _ := forecast.Last[forecast.Fields](own)
	require.Equal(t, map[string]string{"b": "2", "c": "3"}, fields.Over(map[string]string{"a": "1", "b": "1", "c": "3"}))
}

func TestAfterKeepsTheDeferredTasks(t *testing.T) {
	target := &testkit.Target{Situated: module.Situation{Deferred: []string{"repository"}, DeferredEffects: forecast.Sources}}
	earlier := forecast.Of(forecast.After(target, forecast.Own(forecast.Joins, module.Change{})))
	require.True(t, earlier.AwaitsKind("repository"))
	require.True(t, earlier.Awaits(forecast.Sources))
	require.False(t, earlier.Awaits(forecast.Opaque))
}
