package machine

import (
	_ "embed"
	"strings"
)

//go:embed timezones.txt
var timeZones string

// TimeZones are the names that a machine knows: those of the countries, and UTC. Its clock ignores the zone.
func TimeZones() []string { return strings.Fields(timeZones) }
