// Package restarting connects two tests: test/kinds accounts for every module, and test/rolling tries those that restart guests.
package restarting

// Modules can restart a guest. Each calls sitegate.GuardRestart, and has a row in restartRows of test/rolling.
var Modules = []string{
	"api_object", "container", "failover_drill", "ha_group", "ha_resource", "ha_rule", "lua", "migrate", "move_disk", "vm",
}
