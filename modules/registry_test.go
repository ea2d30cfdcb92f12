package modules_test

import (
	"slices"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/require"
)

func TestEveryModuleIsDeclaredInFull(t *testing.T) {
	testkit.CheckModules(t, modules.All())
}

func TestAKindComesAfterThoseThatItRefersTo(t *testing.T) {
	var names []string
	for _, m := range module.NewRegistry(modules.All()...).All() {
		names = append(names, m.Spec().Name)
	}
	for kind, needs := range map[string][]string{
		"user":                 {"realm", "user_group"},
		"api_token":            {"user"},
		"acl":                  {"user", "user_group", "api_token", "role", "pool"},
		"notification_target":  {"user"},
		"notification_matcher": {"notification_target"},
		"backup_job":           {"pool", "notification_target"},
	} {
		require.Subset(t, names[:slices.Index(names, kind)], needs, kind)
	}
}
