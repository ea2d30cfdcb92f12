package topic

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
)

func TestEveryBuiltInModuleHasOneTopic(t *testing.T) {
	var listed []string
	for _, topic := range topics {
		listed = append(listed, strings.Fields(topic.modules)...)
	}
	require.ElementsMatch(t, module.NewRegistry(modules.All()...).Names(), listed, "name each module once in topics")
}

func TestGroupKeepsTheOrderOfTopicsAndLosesNoModule(t *testing.T) {
	require.Equal(t,
		[]Topic{{"Guests", []string{"vm", "container"}}, {Steps, []string{"drain"}}, {"Other modules", []string{"mine"}}},
		Group([]string{"container", "drain", "mine", "vm"}))
}
