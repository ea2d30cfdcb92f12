package cluster

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/assert"
)

func TestOnlyARelatedTaskMayFixTheNetwork(t *testing.T) {
	for _, file := range []string{"/etc/hosts", "/etc/frr/frr.conf"} {
		assert.True(t, mayFixNetwork(forecast.Own(forecast.Files, module.Change{Intent: forecast.Path{File: file}})), file)
	}
	for effect, want := range map[forecast.Effect]bool{
		forecast.Opaque: true, forecast.Rewires: true, forecast.Sources: false, forecast.Founds: false,
	} {
		assert.Equal(t, want, mayFixNetwork(forecast.Own(effect, module.Change{})), effect)
	}
}
